/** Continues the work that protocol-state.ts left unfinished, through each protocol. */
import { expect } from 'vitest'
import type { Client } from '../../client/index.ts'
import { type AdapterPorts, connectProtocols, type ProtocolClients } from './protocol-clients.ts'
import type { Issued } from './protocol-state.ts'

export async function expectProtocolsContinue(client: Client, ports: AdapterPorts, issued: Issued): Promise<void> {
  const history = client.stream('history')
  expect(await history.group('audit').receive({ max: 1, waitMs: 60_000 })).toMatchObject([{ body: { i: 5 } }])
  expect(await history.append('history.made', 0, { key: 'key-3', expectedOffset: 3 })).toMatchObject({ offset: 20 })
  const clients = await connectProtocols(ports, issued.key)
  clients.channel.publish('shards', 'b', Buffer.from('again'))
  await clients.channel.waitForConfirms()
  expect(await textsOf(client, 'shop.archive')).toEqual(['archived', 'again'])
  await expectKafka(client, clients)
  await expectRedis(clients)
  await expectAws(clients, issued)
  await clients.close()
}

async function textsOf(client: Client, stream: string): Promise<string[]> {
  const texts: string[] = []
  for await (const { body } of client.stream<string>(stream).read({ from: 'first', follow: false }))
    texts.push(Buffer.from(body).toString())
  return texts
}

/** A new producer with the same transactional id aborts the open transaction. */
async function expectKafka(client: Client, { kafka }: ProtocolClients): Promise<void> {
  const producer = kafka.producer({ transactionalId: 'writer' })
  await producer.connect()
  const transaction = await producer.transaction()
  await transaction.send({ topic: 'undecided', messages: [{ value: 'committed' }] })
  await transaction.commit()
  await producer.disconnect()
  expect(await textsOf(client, 'undecided')).toEqual(['committed'])
  expect((await textsOf(client, 'profiles')).slice(-2)).toEqual(['b1', 'a2'])
}

async function expectRedis({ redis }: ProtocolClients): Promise<void> {
  expect(await redis.xack('sealed-entries', 'readers', '1-0', '2-0')).toBe(2)
  expect(await redis.xreadgroup('GROUP', 'readers', 'one', 'COUNT', 1, 'STREAMS', 'sealed-entries', '>')).toEqual([
    ['sealed-entries', [['4-0', expect.anything()]]],
  ])
  expect(await redis.lrem('doing', 1, 'a')).toBe(1)
  expect(await redis.rpop('todo')).toBe('b')
  expect(await redis.del('todo', 'entries', 'cart:7')).toBe(3)
  expect(await redis.exists('todo', 'entries', 'cart:7')).toBe(0)
}

async function expectAws({ sqs, sns }: ProtocolClients, { receiptHandle, topicArn }: Issued): Promise<void> {
  const urlOf = async (QueueName: string) => (await sqs.getQueueUrl({ QueueName })).QueueUrl
  const receive = async (name: string) => {
    const { Messages = [] } = await sqs.receiveMessage({ QueueUrl: await urlOf(name), MaxNumberOfMessages: 10 })
    return Messages.map(({ Body }) => Body)
  }
  await sqs.deleteMessage({ QueueUrl: await urlOf('steps.fifo'), ReceiptHandle: receiptHandle })
  expect(await receive('steps.fifo')).toEqual(['two'])
  for (const Message of ['{"n":3}', '{"n":2}']) await sns.publish({ TopicArn: topicArn, Message })
  expect(await receive('inbox')).toEqual(['{"n":1}', '{"n":2}'])
}
