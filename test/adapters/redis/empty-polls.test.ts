/** A poll that finds nothing needs no log entry. */
import { expect, it } from 'vitest'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { newKey, redisAt, useCluster } from './cluster.ts'

const mesh = useCluster(3)
const POLLS = 20
const sdk = async () => closeAfterTest(await mesh().client('n1'))
const commitIndex = async () => (await mesh().node('n2').status()).commitIndex

it.for<[string, unknown]>([
  ['RPOP missing', null],
  ['LPOP declared 5', null],
  ['RPOPLPUSH declared missing', null],
  ['XREADGROUP GROUP g ann STREAMS stream >', null],
  ['XREADGROUP GROUP g ann BLOCK 1 STREAMS stream >', null],
  ['XREADGROUP GROUP g ann STREAMS stream 0', [['stream', []]]],
  ['XAUTOCLAIM stream g ann 0 0', ['0-0', [], []]],
])('%s is answered from the replica', async ([command, reply]) => {
  const redis = redisAt(mesh(), 'n2')
  await (await sdk()).queue('declared').declare()
  await redis.multi().del('stream').xgroup('CREATE', 'stream', 'g', '$', 'MKSTREAM').exec()
  const [before, startMs] = [await commitIndex(), performance.now()]
  for (let i = 0; i < POLLS; i++) expect(await redis.call(...(command.split(' ') as [string]))).toEqual(reply)
  // A consumer is renewed each second, and the session may report which outcomes it has seen.
  expect((await commitIndex()) - before).toBeLessThan(POLLS / 4 + (performance.now() - startMs) / 500)
})

it('A poll finds what another node has just confirmed', async () => {
  const [all, list, stream] = [mesh().ids.map((id) => redisAt(mesh(), id)), newKey(), newKey()]
  await all[0]!.xgroup('CREATE', stream, 'g', '$', 'MKSTREAM')
  for (let i = 1; i <= 12; i++) {
    const [writer, reader] = [all[i % 3]!, all[(i + 1 + (Math.floor(i / 3) % 2)) % 3]!]
    await writer.rpush(list, i)
    expect(await reader.lpop(list)).toBe(`${i}`)
    await writer.xadd(stream, `${i}-0`, 'f', 'v')
    expect(await reader.xreadgroup('GROUP', 'g', 'ann', 'STREAMS', stream, '>')).toEqual([
      [stream, [[`${i}-0`, ['f', 'v']]]],
    ])
  }
})
