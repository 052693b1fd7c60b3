# want: image: "localhost/alerts:v2"
# want: image: "localhost/millrace:1.0.0"
image: {tag: 1.0.0}
workers:
  image: {repository: localhost/alerts, tag: v2}
  pipelinesConfigMap: mine
