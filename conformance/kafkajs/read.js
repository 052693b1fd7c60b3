// read.js TOPIC COUNT prints the offsets and values of a topic's first committed records.
const { Kafka, logLevel } = require('kafkajs');

async function main(topic, count) {
  const consumer = new Kafka({ brokers: [process.env.BROKER], logLevel: logLevel.NOTHING }).consumer({ groupId: 'kafkajs-read', maxWaitTimeInMs: 200 });
  await consumer.connect();
  await consumer.subscribe({ topic, fromBeginning: true });
  let seen = 0;
  await new Promise((done) => consumer.run({
    eachMessage: async ({ message }) => {
      console.log(`${message.offset} ${message.value}`);
      if (++seen === count) done();
    },
  }));
  await consumer.disconnect();
}

main(process.argv[2], Number(process.argv[3]));
