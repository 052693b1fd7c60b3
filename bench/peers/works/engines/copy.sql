CREATE TABLE bid (category BIGINT, auction BIGINT, bidder BIGINT, price BIGINT, channel STRING, url STRING,
  `dateTime` BIGINT, extra STRING, hot BOOLEAN) WITH (${bid});

CREATE TABLE results WITH (${results}) AS SELECT * FROM bid;
