/** The sealer's limits, and the removal of files. */
import { describe, expect, it } from 'vitest'
import { holdSegmentWrites, recordSegmentWrites } from './support/held-writes.ts'
import { bodyOf, Replicas } from './support/replicas.ts'

const MIB = 1024 * 1024

it('The sealer is behind while more than 256 MiB wait for the disk, and reports when that has ended', async () => {
  const world = new Replicas({ segmentBytes: MIB })
  const node = world.nodes[0]!
  const { segments } = node
  world.publishEach([MIB])
  const [seal] = world.seals
  // The repeats write the same pages again, so the test needs no more memory than one seal.
  for (let i = 1; i < 255; i++) segments.seal(seal!)
  expect([segments.isBehind, segments.unsealedBytes]).toEqual([false, 255 * seal!.ranges.recordBytes])
  segments.seal(seal!)
  expect([segments.isBehind, node.resumes]).toEqual([true, 0])
  segments.restored()
  expect([segments.isBehind, segments.unsealedBytes, node.resumes]).toEqual([false, 0, 1])
})

it('The sealer is behind while more than 500,000 runs wait', () => {
  const world = new Replicas({ segmentBytes: MIB })
  const { segments } = world.nodes[0]!
  world.publish(Array.from({ length: 5_000 }, (_, i) => ({ size: 2, key: `${i}` })))
  const [seal] = world.seals
  let runs = seal!.ranges.ranges
  for (; !segments.isBehind; runs += seal!.ranges.ranges) segments.seal(seal!)
  expect([runs > 500_000, runs - seal!.ranges.ranges <= 500_000]).toEqual([true, true])
})

it('A seal counts as waiting until its pages are synced', async () => {
  const world = new Replicas()
  const node = world.nodes[0]!
  const release = holdSegmentWrites(node.disk)
  world.publishEach([5_000])
  const { isWritten } = node.segments.hold()
  await world.pass(1_000)
  expect([isWritten(), node.segments.unsealedBytes, node.resumes]).toEqual([false, 5_067, 0])
  release()
  await world.pass(1_000)
  expect([isWritten(), node.segments.unsealedBytes, node.resumes]).toEqual([true, 0, 1])
})

it.each([0, 100, 199])('A read of segment %i waits for few of the 200 that wait for the disk', async (number) => {
  const world = new Replicas()
  const node = world.nodes[0]!
  const writes = recordSegmentWrites(node.disk)
  const first = world.client.sequence
  world.publishEach(new Array(200).fill(20_000))
  const { isWritten } = node.segments.hold()
  const [message] = await node.read(world.machine.streams.segments()[number]!)
  expect([message!.body === bodyOf(first + number, 20_000), isWritten()]).toEqual([true, false])
  expect(writes.length).toBeLessThan(30)
  await world.sealed()
  expect([isWritten(), writes.length, node.segments.unsealedBytes]).toEqual([true, 200, 0])
})

it('Seals that were written early for a reader do not stand in for older ones that a checkpoint needs', async () => {
  const world = new Replicas()
  const node = world.nodes[0]!
  world.publishEach(new Array(41).fill(20_000))
  const [{ isWritten }, older] = [node.segments.hold(), world.machine.streams.segments()]
  world.publishEach(new Array(40).fill(20_000))
  for (const segment of world.machine.streams.segments().slice(41))
    void node.segments.reader.read(segment, segment.first, 1, 1)
  await world.pass(60_000, isWritten)
  expect(older.filter(({ name }) => !node.names.includes(name))).toEqual([])
})

it('A segment and its directory entry survive a power failure as soon as the seal counts as written', async () => {
  const world = new Replicas()
  const node = world.nodes[0]!
  for (let i = 0; i < 8; i++) {
    world.publishEach([20_000])
    await world.sealed()
    node.disk.crash()
    node.restart()
  }
  expect([node.names.length, node.disk.counts]).toMatchObject([8, { entriesLost: 0, bytesLost: 0 }])
})

it('A write that fails is fatal, and its seal never counts as written', async () => {
  const world = new Replicas()
  const node = world.nodes[0]!
  node.disk.failNext('write', 'EIO')
  world.publishEach([5_000])
  const { isWritten } = node.segments.hold()
  await expect(world.pass(1_000)).rejects.toMatchObject({ cause: { code: 'EIO' } })
  expect(isWritten()).toBe(false)
})

it.each(['ENOSPC', 'EDQUOT'])('A write that fails with %s raises an alarm, and is repeated', async (code) => {
  const world = new Replicas()
  const node = world.nodes[0]!
  const { segments } = node
  node.disk.failNext('write', code)
  world.publishEach([5_000])
  const { isWritten } = segments.hold()
  const segment = world.machine.streams.segments()[0]!
  await expect(node.read(segment)).rejects.toMatchObject({ code: 'Overloaded' })
  expect([isWritten(), segments.pages.isOutOfSpace, node.errors]).toEqual([
    false,
    true,
    [expect.stringContaining('space')],
  ])
  await world.sealed()
  expect([(await node.read(segment))[0]!.body!.length, segments.pages.isOutOfSpace]).toEqual([5_000, false])
})

it('A sealer without disk space is not behind, so that the node can apply a deletion', async () => {
  const world = new Replicas({ segmentBytes: MIB })
  const node = world.nodes[0]!
  node.disk.free = 0
  world.publishEach([MIB])
  for (let i = 0; i < 256; i++) node.segments.seal(world.seals[0]!)
  expect(node.segments.isBehind).toBe(true)
  await world.pass(100)
  expect([node.segments.isBehind, node.resumes]).toEqual([false, 1])
})

it('A repair without disk space serves its readers, and writes the pages later', async () => {
  const world = new Replicas({ nodes: 2 })
  const node = world.nodes[0]!
  world.publishEach([5_000])
  await world.sealed()
  const segment = world.machine.streams.segments()[0]!
  node.disk.lose(`/streams/${segment.name}`)
  node.disk.free = 0
  expect((await node.read(segment))[0]!.body).toHaveLength(5_000)
  await world.pass(1_000)
  expect([node.names, node.segments.incomplete]).toEqual([[], 1])
  node.disk.free = MIB
  await world.pass(3_000)
  expect([node.names, node.segments.incomplete, node.segments.pages.isOutOfSpace]).toEqual([[segment.name], 0, false])
})

describe('the file of a segment that has left the state', () => {
  async function withOneSegment() {
    const world = new Replicas()
    const node = world.nodes[0]!
    world.publishEach([5_000])
    await world.sealed()
    const remove = () => world.client.control({ type: 'deleteStream', stream: 's' })
    /** The number of files a minute later. */
    const filesLater = () => world.pass(60_000).then(() => node.names.length)
    return { world, node, remove, filesLater }
  }

  it('stays until the process has made a checkpoint, and foreign files stay for good', async () => {
    const { node, remove, filesLater } = await withOneSegment()
    node.disk.setContents('/streams/notes.txt', Uint8Array.of(1))
    remove()
    expect(await filesLater()).toBe(2)
    node.restart()
    expect(await filesLater()).toBe(2)
    node.segments.checkpointed()
    expect([await filesLater(), node.names]).toEqual([1, ['notes.txt']])
  })

  it('stays while a checkpoint that is being made names it', async () => {
    const { node, remove, filesLater } = await withOneSegment()
    const { release } = node.segments.hold()
    remove()
    node.segments.checkpointed()
    expect(await filesLater()).toBe(1)
    release()
    expect(await filesLater()).toBe(0)
  })

  it('stays while a pinned checkpoint names it, and then goes without another checkpoint', async () => {
    const { world, node, remove, filesLater } = await withOneSegment()
    node.pinned = world.machine.streams.segments()
    remove()
    node.segments.checkpointed()
    expect(await filesLater()).toBe(1)
    node.pinned = []
    expect(await filesLater()).toBe(0)
  })

  it('goes if the sealer was still writing it', async () => {
    const { world, node, remove, filesLater } = await withOneSegment()
    const release = holdSegmentWrites(node.disk)
    world.publishEach([5_000, 20_000])
    await world.pass(100)
    remove()
    node.segments.checkpointed()
    await world.pass(100)
    release()
    expect(await filesLater()).toBe(0)
  })
})

it('A peer gets no bytes of a file that is no segment', async () => {
  const world = new Replicas()
  const node = world.nodes[0]!
  node.disk.setContents('/streams/notes.txt', Uint8Array.of(1))
  const answer = world.run(() =>
    node.segments.answer({ what: 'pages', name: 'notes.txt', index: 1, page: 0, count: 1 }),
  )
  expect(await answer).toMatchObject({ bytes: { length: 0 } })
})
