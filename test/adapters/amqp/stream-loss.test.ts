/** AMQP consumers of a stream that has lost a page. */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import amqp from 'amqplib'
import { expect, it } from 'vitest'
import { PAGE_BYTES } from '../../../node/machine/index.ts'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'

it('A consumer that resumes at lost messages does not start over, and is told where to continue', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({ amqp: { listen: '127.0.0.1:0' } }, 1))
  const stream = (await mesh.client('n1')).stream('s')
  await stream.declare({ retention: 'forever', segmentBytes: 16_384 })
  // Each message has a page of its own.
  for (let i = 0; i < 7; i++) await stream.append('t', Buffer.alloc(3_000))
  for await (const _ of stream.read({ from: 'first', follow: false }));
  const folder = path.join(mesh.dataDir('n1'), 'streams')
  const file = path.join(folder, readdirSync(folder).find((name) => name.includes('-0-0-'))!)
  writeFileSync(file, readFileSync(file).fill(1, 2 * PAGE_BYTES, 2 * PAGE_BYTES + 4), { flag: 'r+' })

  const connection = closeAfterTest(await amqp.connect(`amqp://127.0.0.1:${mesh.node('n1').amqpPort}`))
  /** The offsets up to the last message, or up to the error that closes the channel. */
  const readFrom = async (start: unknown) => {
    const channel = await connection.createChannel()
    await channel.prefetch(10)
    const seen: unknown[] = []
    await new Promise<void>((resolve) => {
      const see = (each: unknown) => void (seen.push(each) && (each === 6 || typeof each === 'string') && resolve())
      channel.on('error', ({ message }) => see(message))
      const options = { arguments: { 'x-stream-offset': start } }
      channel.consume('s', (each) => see(each!.properties.headers!['x-stream-offset']), options).catch(() => {})
    })
    return seen
  }
  const error = expect.stringContaining('offsets 2 to 2 are lost on all nodes (continue at 3)')
  expect([await readFrom('first'), await readFrom(2), await readFrom(3)]).toEqual([
    [0, 1, error],
    [error],
    [3, 4, 5, 6],
  ])
})
