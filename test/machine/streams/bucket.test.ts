import { expect, it } from 'vitest'
import type { StreamSegment } from '../../../node/machine/index.ts'
import { RELEASES_MAX } from '../../../node/machine/stream/bucket.ts'
import type { ControlCommand } from '../../../wire/frames/control.ts'
import { restart } from '../random/restarts.ts'
import { bytesOf } from '../support/checkpoints.ts'
import { scene } from '../support/scene.ts'
import { streamScene } from '../support/stream-scene.ts'
import { codeOf, World } from '../support/world.ts'

const DELAY_MS = 60_000
const declaration = {
  type: 'declareStream',
  stream: 's',
  retention: {},
  bind: ['t'],
  segmentBytes: 65_536,
  offload: true,
} as const

/** The stream has one segment, which has room for another seal. */
function bucketScene(given?: World) {
  const { world, client, publish } = streamScene(given)
  const command = (given: ControlCommand) => codeOf(client.control(given))
  command({ type: 'setBucket', url: 's3://acme/p', deleteAfterMs: DELAY_MS })
  world.node({ type: 'folderChosen', folder: 'f' })
  command(declaration)
  const seal = () => publish([17_000])
  seal()
  const segments = () => world.machine.streams.segments()
  const offload = ({ name, pages }: StreamSegment, suffix: string, more = {}) => {
    const key = `p/f/${name}.${suffix}`
    world.node({ type: 'offloaded', bucket: 'acme', key, pages, bytes: 100, ...more })
    return key
  }
  const deletions = () => [...world.machine.bucket.current!.deletions.values()]
  const keys = () => ({ live: segments().map(({ object }) => object?.key), due: deletions().map(({ key }) => key) })
  return { world, command, seal, segments, offload, deletions, keys, first: segments()[0]! }
}

it('A segment that has grown during its upload refuses the object', () => {
  const { first, seal, offload, keys } = bucketScene()
  seal()
  const key = offload(first, 'a')
  expect(keys()).toEqual({ live: [undefined], due: [key] })
})

it('No seal extends an offloaded segment', () => {
  const { first, seal, offload, segments } = bucketScene()
  offload(first, 'a')
  seal()
  expect(segments().map(({ pages }) => pages)).toEqual([first.pages, first.pages])
})

it('A repeated command neither deletes the live object nor revives a deleted one', () => {
  const { world, first, offload, keys } = bucketScene()
  const a = offload(first, 'a')
  offload(first, 'a')
  expect(keys()).toEqual({ live: [a], due: [] })
  const [b, c] = [offload(first, 'b'), offload(first, 'c', { formerKey: a })]
  expect(keys()).toEqual({ live: [c], due: [b, a] })
  world.node({ type: 'objectsDeleted', keys: [a, b, c] })
  offload(first, 'a')
  expect(keys()).toEqual({ live: [c], due: [a] })
})

it('An object in another bucket or folder is ignored', () => {
  const { first, offload, keys } = bucketScene()
  offload(first, 'a', { bucket: 'former' })
  offload(first, 'a', { key: `p/g/${first.name}.a` })
  expect(keys()).toEqual({ live: [undefined], due: [] })
})

it('A shorter delay takes effect when the former one has passed, and the bucket is fixed while it has objects', () => {
  const { world, command, first, offload, deletions } = bucketScene()
  const [key, startMs] = [offload(first, 'a'), world.timeMs]
  expect(command({ type: 'setBucket', url: 's3://acme/p/', deleteAfterMs: 1_000 })).toBe('ok')
  command({ type: 'deleteStream', stream: 's' })
  world.finish()
  world.advance(DELAY_MS)
  const late = offload(first, 'b')
  expect(deletions().map(({ dueMs }) => dueMs - startMs)).toEqual([DELAY_MS, DELAY_MS + 1_000])
  expect(command({ type: 'setBucket', url: 's3://acme/q' })).toBe('Precondition')
  world.node({ type: 'objectsDeleted', keys: [key, late] })
  expect(command({ type: 'setBucket', url: 's3://acme/q' })).toBe('ok')
})

it.each<ControlCommand>([
  { type: 'deleteStream', stream: 's' },
  { type: 'trimStream', stream: 's', partition: 0 },
])('After $type, each entry moves a limited number of objects to the deletion list', (removal) => {
  const { world, command, seal, segments, offload, first } = bucketScene(new World())
  const count = 2 * RELEASES_MAX + 9
  for (let i = 0; i < count; i++) {
    offload(segments().at(-1)!, 'a')
    seal()
  }
  command(removal)
  // The last segment has no object, and this repeated command puts its key on the list ahead of its turn.
  offload(first, 'a')
  expect(world.machine.bucket.usage()!.deletions).toBe(RELEASES_MAX)
  const copy = () => restart(bytesOf(world.machine.checkpoint())).machine
  const [restarted, restored] = [new World(copy()), copy()]
  for (const each of [world, restarted]) {
    expect(each.finish().entries).toBe(2)
    expect(each.machine.bucket.usage()).toMatchObject({ objects: 0, deletions: count, deletionBytes: 100 * count })
  }
  expect(
    Buffer.concat(bytesOf(restarted.machine.checkpoint())).equals(Buffer.concat(bytesOf(world.machine.checkpoint()))),
  ).toBe(true)
  restored.leaveCluster(2 ** 30)
  expect(restored.bucket.usage()).toMatchObject({ objects: 0, borrowed: 0, deletions: 0 })
})

it('Offloading stays on, and excludes compaction and keys in both directions', () => {
  const { world, command } = bucketScene()
  const configure = {
    type: 'configureStream',
    stream: 's',
    retention: {},
    compacted: false,
    config: '',
    formerConfig: '',
  } as const
  command({ ...declaration, stream: 'empty' })
  command({ ...declaration, stream: 'c', offload: false, compacted: true })
  const refused: ControlCommand[] = [
    { ...configure, offload: false },
    { ...configure, compacted: true },
    { ...declaration, stream: 'c' },
    { ...declaration, stream: 'empty', offload: false, keys: true },
    ...[{ keys: true }, { latest: true }, { compacted: true }].map((kind) => ({
      ...declaration,
      stream: 'new',
      ...kind,
    })),
  ]
  expect(refused.map(command)).toEqual(refused.map(() => 'Precondition'))
  expect(
    [
      { ...declaration, offload: false },
      { ...configure, stream: 'c', offload: true },
    ].map(command),
  ).toEqual(['ok', 'ok'])
  expect(world.machine.definitions('', 9).streams!.map(({ offload }) => offload)).toEqual([true, true, true])
})

it('Offloading needs a bucket, and machine version 5 ignores the field', () => {
  expect(codeOf(scene().client.control(declaration))).toBe('Precondition')
  const { world, client } = scene(new World(), 5)
  expect([codeOf(client.control(declaration)), world.machine.streams.metadata('s')!.offload]).toEqual(['ok', undefined])
})

it.each(['acme', 's3://A_b', 's3://acme//p', 's3://acme/../p', 's3://id:secret@acme', `s3://acme/${'p'.repeat(200)}`])(
  '%s is no bucket',
  (url) => {
    expect(codeOf(scene().client.control({ type: 'setBucket', url }))).toBe('Validation')
  },
)

const CLAIM = { formerFolder: 'f', folder: 'f', claim: 'claim.1-7-20' }

it('A claim replaces only an earlier one in the same bucket and folder', () => {
  const { world } = bucketScene()
  const claimAfter = (more: object) => {
    world.node({ type: 'claimWritten', url: 's3://acme/p', ...CLAIM, ...more })
    return world.machine.bucket.current!.claim?.index
  }
  const later = { claim: 'claim.1-7-30' }
  const commands = [
    {},
    { claim: 'claim.1-7-10' },
    { ...later, url: 's3://other/p' },
    { ...later, formerFolder: 'g' },
    later,
  ]
  expect(commands.map(claimAfter)).toEqual([20, 20, 20, 20, 30])
})

it('A claim in a new folder borrows all objects, and leaves the deletions to the owner of the old one', () => {
  const { world, first, seal, segments, offload, keys } = bucketScene()
  const a = offload(first, 'a')
  offload(first, 'refused')
  seal()
  world.node({ type: 'claimWritten', url: 's3://acme/p', ...CLAIM, folder: 'g' })
  offload(segments()[1]!, 'late')
  expect([keys(), world.machine.bucket.usage()!.borrowed]).toEqual([{ live: [a, undefined], due: [] }, 1])
  const copy = `p/g/${first.name}.b`
  offload(first, 'b', { key: copy, formerKey: a })
  expect([keys(), world.machine.bucket.usage()!.borrowed]).toEqual([{ live: [copy, undefined], due: [] }, 0])
})

it('Only a claim lets a bucket with objects change, and not its prefix', () => {
  const { world, command, first, offload } = bucketScene()
  offload(first, 'a')
  const changes = [
    { url: 's3://west/p' },
    { url: 's3://west/q', ...CLAIM },
    { url: 's3://west/p', ...CLAIM, formerFolder: 'g' },
    { url: 's3://west_1/p', ...CLAIM },
  ]
  const codes = changes.map((change) => command({ type: 'setBucket', ...change }))
  expect(codes).toEqual(['Precondition', 'Precondition', 'Precondition', 'ok'])
  expect(world.machine.bucket.usage()).toMatchObject({ url: 's3://west_1/p', folder: 'f', borrowed: 0 })
})

it('A loss is accepted only for a damaged object, and ends when the object is intact', () => {
  const { world, command, first, offload, segments } = bucketScene()
  const key = offload(first, 'a')
  const after = (isDamaged: boolean) => {
    world.node({ type: 'objectsChecked', keys: [key], isDamaged })
    return restart(bytesOf(world.machine.checkpoint())).machine.streams.segments()[0]!.object
  }
  expect(command({ type: 'acceptObjectLoss', key })).toBe('Precondition')
  expect(after(true)).toEqual({ key, bytes: 100, isLost: false, isDamaged: true })
  expect(command({ type: 'acceptObjectLoss', key })).toBe('ok')
  expect(after(true)).toEqual({ key, bytes: 100, isLost: true })
  expect(after(false)).toEqual({ key, bytes: 100, isLost: false })
  // The copy of an object that was lost must not replace it now.
  offload(first, 'b', { formerKey: key, isLost: true })
  expect(segments()[0]!.object!.key).toBe(key)
})

it('Machine version 6 has no claims, verdicts or underscores, and its lost objects become borrowed with version 7', () => {
  const { world, client } = scene(new World(), 6)
  const command = (given: ControlCommand) => codeOf(client.control(given))
  expect(
    ['s3://a_b', 's3://acme/p'].map((url) => command({ type: 'setBucket', url, ...CLAIM, formerFolder: '' })),
  ).toEqual(['Validation', 'ok'])
  world.node({ type: 'folderChosen', folder: 'e' })
  command(declaration)
  world.apply({ ...client.publishFrame('t'), sizes: [17_000] })
  const { name, pages } = world.machine.streams.segments()[0]!
  const key = `p/e/${name}.a`
  world.node({ type: 'offloaded', bucket: 'acme', key, pages, bytes: 100 })
  expect(command({ type: 'acceptObjectLoss', key })).toBe('ok')
  world.node({ type: 'objectsChecked', keys: [key], isDamaged: false })
  world.node({ type: 'claimWritten', url: 's3://acme/p', ...CLAIM, formerFolder: 'e' })
  expect(world.machine.bucket.usage()).toMatchObject({ folder: 'e', lost: 1 })
  const { machine } = restart(bytesOf(world.machine.checkpoint()))
  machine.leaveCluster(2 ** 30)
  expect(machine.bucket.usage()!.borrowed).toBe(0)
  machine.raise(7)
  expect(machine.bucket.usage()!.borrowed).toBe(1)
})
