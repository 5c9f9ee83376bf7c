import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { expect, it, onTestFinished } from 'vitest'
import { readInTurns } from '../../../client/ws/direct-read.ts'
import { atTurnEnd } from '../../../client/ws/flush-queue.ts'
import { eventually } from '../../support/eventually.ts'

async function opened() {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const writer = connect({ port: (server.address() as AddressInfo).port, host: '127.0.0.1', noDelay: true })
  const [reader] = (await once(server, 'connection')) as [Socket]
  onTestFinished(() => {
    for (const socket of [writer, reader]) socket.destroy()
    server.close()
  })
  readInTurns(reader)
  const chunks: Buffer[] = []
  reader.on('data', (bytes: Buffer) => chunks.push(bytes))
  return { writer, reader, received: () => Buffer.concat(chunks) }
}

it('the work that a read leaves for the end of its turn is done before any tick', async () => {
  const { writer, reader } = await opened()
  const events: string[] = []
  reader.on('data', () => {
    process.nextTick(() => events.push('tick'))
    atTurnEnd(() => events.push('end of the turn'))
  })
  writer.write('a')
  await eventually(() => events.length === 2)
  expect(events).toEqual(['end of the turn', 'tick'])
})

it('a paused socket emits nothing and stops reading, and later emits all bytes in order before its end', async () => {
  const { writer, reader, received } = await opened()
  writer.write('first')
  await eventually(() => received().length > 0)
  reader.pause()
  const sent = Buffer.alloc(4_000_000, 'many bytes, ')
  writer.end(sent)
  await eventually(() => reader.readableLength >= reader.readableHighWaterMark)
  expect(String(received())).toBe('first')
  expect(reader.bytesRead).toBeLessThan(sent.length)
  reader.on('data', () => {
    reader.pause()
    setImmediate(() => reader.resume())
  })
  await once(reader.resume(), 'end')
  expect(received().subarray('first'.length).equals(sent)).toBe(true)
})

it('bytes that come right after a pause do not overtake those that wait in the stream', async () => {
  const { writer, reader, received } = await opened()
  reader.pause()
  writer.write('first')
  await eventually(() => reader.readableLength > 0)
  reader.resume()
  reader.push(Buffer.from(', second'))
  await eventually(() => reader.readableLength === 0)
  expect(String(received())).toBe('first, second')
})

it('a flowing socket reports its end', async () => {
  const { writer, reader, received } = await opened()
  writer.write('all')
  await eventually(() => received().length > 0)
  writer.end()
  await eventually(() => reader.readableEnded)
  expect(String(received())).toBe('all')
})
