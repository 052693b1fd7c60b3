// read.js TOPIC COUNT prints the offsets and values of a topic's first records, also the aborted ones.
import { Consumer, MessagesStreamModes, stringDeserializers } from '@platformatic/kafka';

const consumer = new Consumer({
  clientId: 'read', bootstrapBrokers: [process.env.BROKER], groupId: 'platformatic-read',
  deserializers: stringDeserializers, maxWaitTime: 200, isolationLevel: 0,
});
let seen = 0;
for await (const message of await consumer.consume({ topics: [process.argv[2]], mode: MessagesStreamModes.EARLIEST })) {
  if (message.key) continue; // only markers have keys
  console.log(`${message.offset} ${message.value}`);
  if (++seen === Number(process.argv[3])) break;
}
await consumer.close(true);
