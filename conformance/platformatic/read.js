// read.js TOPIC ISOLATION prints the offsets and values of a topic until it is killed.
import { Consumer, MessagesStreamModes, stringDeserializers } from '@platformatic/kafka';

const [topic, isolation] = process.argv.slice(2);
const level = isolation === 'default' ? {} : { isolationLevel: isolation === 'read_committed' ? 1 : 0 };
const consumer = new Consumer({
  clientId: 'read', bootstrapBrokers: [process.env.BROKER], groupId: `platformatic-${isolation}`, deserializers: stringDeserializers, ...level,
});
for await (const message of await consumer.consume({ topics: [topic], mode: MessagesStreamModes.EARLIEST })) {
  if (message.key) continue; // only markers have keys
  console.log(`${message.offset} ${message.value}`);
}
