// read.js TOPIC ISOLATION prints the offsets and values of a topic until it is killed.
const { Kafka, logLevel } = require('kafkajs');

async function main(topic, isolation) {
  const level = isolation === 'default' ? {} : { readUncommitted: isolation === 'read_uncommitted' };
  const consumer = new Kafka({ brokers: [process.env.BROKER], logLevel: logLevel.NOTHING }).consumer({ groupId: `kafkajs-${isolation}`, ...level });
  await consumer.connect();
  await consumer.subscribe({ topic, fromBeginning: true });
  await consumer.run({ eachMessage: async ({ message }) => console.log(`${message.offset} ${message.value}`) });
}

main(process.argv[2], process.argv[3]);
