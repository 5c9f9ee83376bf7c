/** The section of a pipeline frame that has raw commands. */
import { expect, it } from 'vitest'
import { decodeSection, encodeSection } from '../../../../node/redis-keyspace/section.ts'
import { encodePipeline } from '../../../../wire/frames/pipeline.ts'
import { limits } from '../../../../wire/limits.ts'
import type { RedisTransaction } from '../../../../wire/redis/operations.ts'
import { codeOf, World } from '../../support/world.ts'
import { pipelineResultOf } from '../client.ts'
import { multi, piece } from './commands.ts'
import { residentScene } from './scene.ts'

const bytesOf = (transaction: RedisTransaction) => [...encodeSection([transaction]).subarray(2)]

it('Any bytes are decoded as they were encoded, and no part of a transaction is valid', () => {
  const commands = [
    { database: 15, isResp3: true, otherVoters: 0, args: ['', '\0\xff\x80', 'x'.repeat(127), 'x'.repeat(128)] },
  ]
  const { contents } = piece('\xfe', { database: 3, version: 'v', type: 'stream', from: 2 ** 28 - 1, items: ['a', ''] })
  const section = encodeSection([{ commands, contents, operations: [] }])
  expect(decodeSection(section)).toEqual([{ commands, contents }])
  for (let end = 3; end < section.length; end++) expect(decodeSection(section.subarray(0, end))).toBeUndefined()
})

it('A command carries the reply of WAIT from machine version 9 on', () => {
  const commands = [{ database: 15, isResp3: true, otherVoters: 4, args: ['WAIT', '1', '0'] }]
  const [old, current] = [8, 9].map((version) => residentScene(undefined, version))
  expect(codeOf(old!.world.apply(old!.frameOf({ operations: [], commands })))).toBe('Validation')
  expect(current!.send({ operations: [], commands })).toEqual([4])
})

it.for<[string, number[]]>([
  ['a command without a name', bytesOf(multi([]))],
  ['an unknown type of content', bytesOf(piece('k')).with(4, 4)],
  ['a number of five bytes', [0x80, 0x80, 0x80, 0x80, 0, 0, 0]],
  ['more strings than bytes', [1, 0, 0xff, 0xff, 0xff, 0x7f]],
  ['too many transactions', Array(3 * limits.batchMessagesMax).fill(0)],
  ['invalid MessagePack', [0, 0, 1, 0xc1]],
  ['a conversion with operations', bytesOf({ ...piece('k'), operations: [{ type: 'delete', name: 'k' }] })],
  ['an operation without its message', bytesOf({ operations: [{ type: 'put', name: 'k', count: 1 }] })],
])('A section with %s is refused as a whole', ([, bytes]) => {
  const { world, frameOf, run } = residentScene()
  const frame = frameOf(multi('INCR n'))
  expect(codeOf(world.apply({ ...frame, pipeline: Uint8Array.from([...frame.pipeline!, ...bytes]) }))).toBe(
    'Validation',
  )
  expect(run('INCR n')).toEqual([1n])
})

it('Machine version 6 refuses the section', () => {
  const { world, machine, frameOf } = residentScene(undefined, 6)
  expect(codeOf(world.apply(frameOf(multi('SET k 1'))))).toBe('Validation')
  expect(machine.streams.count).toBe(0)
})

it.for([6, 7])('Machine version %i ignores commands in MessagePack, where nothing validates them', (version) => {
  const { world, machine, frameOf } = residentScene(undefined, version)
  world.apply({ ...frameOf(), pipeline: encodePipeline([multi('SET k 1')]) })
  expect(machine.streams.count).toBe(0)
})

it.for([
  [8, 65_535, 'ok'],
  [8, 65_536, 'Validation'],
  [9, limits.transactionCommandsMax, 'ok'],
  [9, limits.transactionCommandsMax + 1, 'Validation'],
] as const)('In machine version %i, a transaction of %i commands is %s', ([version, count, code]) => {
  const { world, frameOf } = residentScene(new World(), version)
  const effects = world.apply(frameOf({ operations: [], commands: Array(count).fill(multi('PING').commands![0]) }))
  // The short attempt stops at its budget.
  expect(pipelineResultOf(effects)?.stop ?? codeOf(effects)).toEqual(code === 'ok' ? { long: true } : code)
})

it.for([
  [8, 'Validation'],
  [9, 'none'],
] as const)('In machine version %i, a transaction with 100,000 watched keys has the outcome %s', ([version, code]) => {
  const { world, frameOf } = residentScene(new World(), version)
  const conditions = Array(limits.watchedKeysMax).fill({ name: 'k', version: '' })
  expect(codeOf(world.apply(frameOf({ ...multi('SET k 1'), conditions })))).toBe(code)
})
