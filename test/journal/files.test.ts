import { describe, expect, it } from 'vitest'
import { PENDING_BYTES_MAX } from '../../node/journal/blocks.ts'
import type { JournalOptions } from '../../node/journal/journal.ts'
import { CheckpointReader, type Machine } from '../../node/machine/index.ts'
import { bytesOf, restoredFrom } from '../machine/support/checkpoints.ts'
import { sweep } from '../support/property.ts'
import { DIRECTORY, Disk, everything, journalOf, newMachine, Rig, textsOf, withId } from './rig.ts'

const KIB = 1024
const ack = ({ app }: Rig) => app.settle(app.receive('q').consumer, 1, 1)

function replay({ world }: Rig, machine: Machine, upTo = world.entries.length) {
  for (let i = machine.appliedIndex; i < upTo; i++) machine.apply(i + 1, 1, world.entries[i]!)
}

/** Starts the node again from a checkpoint, and replays the log after it. */
async function restart(rig: Rig, checkpoint: Uint8Array[], options?: Partial<JournalOptions>) {
  await rig.journal.stop()
  const machine = restoredFrom(checkpoint)
  const journal = journalOf(machine, rig.disk, options)
  replay(rig, machine)
  return { journal, ask: (text: string) => journal.lookUp({ text }, everything) }
}

/** Three files: the publish of `x`, its acknowledgement, and a purge of another message. */
async function threeFiles(beforeSecond = (_: Rig) => {}) {
  const rig = new Rig()
  rig.publish(withId('x'))
  const fromMs = rig.wallMs
  await rig.write()
  rig.world.timeMs += 10
  ack(rig)
  const toMs = rig.wallMs
  beforeSecond(rig)
  await rig.write()
  rig.publish(withId('y'))
  rig.app.control({ type: 'purgeQueue', queue: 'q' })
  await rig.write()
  return { rig, gap: { fromMs, toMs, lacks: 'events' } }
}

describe('a start', () => {
  it('records the entries after its checkpoint again, and each event once', async () => {
    const rig = new Rig()
    rig.publish(withId('x'))
    await rig.write()
    const checkpoint = bytesOf(rig.world.machine.checkpoint())
    ack(rig)
    await rig.write()
    rig.publish(withId('x'))
    const before = await rig.ask('x')
    expect(textsOf(before)).toEqual(['q [acknowledged] acknowledged by app', 'q queued'])
    const { ask } = await restart(rig, checkpoint)
    expect(await ask('x')).toEqual(before)
    expect(rig.disk.paths).toHaveLength(1)
  })

  it('drops a deleted file that a crash has brought back', async () => {
    const rig = new Rig()
    const empty = bytesOf(newMachine().checkpoint())
    rig.publish(withId('x'))
    await rig.write()
    const [[path, bytes]] = [...rig.disk.files.image()] as [[string, Uint8Array]]
    ack(rig)
    const { journal } = await restart(rig, empty)
    journal.endBlock()
    await journal.stop()
    rig.disk.files.setContents(path, bytes)
    const answer = await (await restart(rig, bytesOf(rig.world.machine.checkpoint()))).ask('x')
    expect([textsOf(answer), answer.gaps]).toEqual([['q [acknowledged] acknowledged by app'], []])
  })

  it.each([
    ['with another incarnation, as after a restore', { incarnation: 'second' }],
    ['with the journal disabled', { bytesMax: 0 }],
  ])('%s deletes all its files', async (_, options) => {
    const { rig } = await threeFiles()
    rig.disk.files.setContents(`${DIRECTORY}/notes.txt`, Uint8Array.of(1))
    const { journal, ask } = await restart(rig, bytesOf(rig.world.machine.checkpoint()), options)
    const { messages, sinceMs } = await ask('x')
    await journal.flushed()
    expect([messages, sinceMs >= rig.wallMs, rig.disk.paths]).toEqual([[], true, [`${DIRECTORY}/notes.txt`]])
  })
})

describe('a gap', () => {
  const expectGap = async (rig: Rig, gap: object) => {
    const answer = await rig.ask('x')
    // The later purge is not blamed.
    expect([textsOf(answer), answer.gaps]).toEqual([['q unknown'], [gap]])
    expect(await rig.tell('y')).toEqual(['q purged by app'])
  }

  it('follows from an installed checkpoint', async () => {
    const { rig, gap } = await threeFiles()
    const [follower, leader] = [newMachine(), newMachine()]
    const journal = journalOf(follower, new Disk())
    replay(rig, follower, rig.world.entries.length - 4)
    replay(rig, leader, rig.world.entries.length - 2)
    const reader = new CheckpointReader()
    for (const chunk of bytesOf(leader.checkpoint())) reader.push(chunk)
    follower.restore(reader.finish())
    const expected = { gaps: [gap], messages: [{ copies: [{ end: 'unknown' }] }] }
    expect(await journal.lookUp({ text: 'x' }, everything)).toMatchObject(expected)
    replay(rig, follower)
    expect(await journal.lookUp({ text: 'x' }, everything)).toMatchObject(expected)
  })

  it('follows from any damaged byte, and the file is deleted', async () => {
    const { rig: sample } = await threeFiles()
    for (const offset of sweep(0, sample.disk.files.contents(sample.disk.paths[1]!).length)) {
      const { rig, gap } = await threeFiles()
      rig.disk.files.contents(rig.disk.paths[1]!)[offset]! ^= 4
      await expectGap(rig, gap)
      await rig.journal.flushed()
      expect([rig.disk.paths.length, rig.warnings.length, rig.journal.metrics?.lostBlocksTotal]).toEqual([2, 1, 1])
    }
  })

  it.each([0, 3, 20])('follows from a file that a crash has cut to %i bytes', async (length) => {
    const { rig, gap } = await threeFiles()
    const path = rig.disk.paths[1]!
    rig.disk.files.setContents(path, rig.disk.files.contents(path).slice(0, length))
    await expectGap(rig, gap)
  })

  it('follows from a file that somebody has deleted', async () => {
    const { rig, gap } = await threeFiles()
    await rig.disk.files.remove(rig.disk.paths[1]!)
    await expectGap(rig, gap)
  })

  it.each(['open', 'write'] as const)('follows from a failed %s', async (operation) => {
    const { rig, gap } = await threeFiles(({ disk }) => disk.files.failNext(operation, 'EIO'))
    await expectGap(rig, gap)
    expect([rig.disk.paths.length, rig.warnings.length]).toEqual([2, 1])
  })

  it('follows from a failed read only for that look-up', async () => {
    const { rig } = await threeFiles()
    rig.disk.files.failNext('read', 'EIO')
    expect(await rig.ask('y')).toMatchObject({ messages: [], gaps: [{ lacks: 'events', toMs: rig.wallMs }] })
    expect(await rig.ask('y')).toMatchObject({ messages: [{}], gaps: [] })
  })

  it('follows from a stalled disk, for which only a bounded number of blocks wait', async () => {
    const rig = new Rig()
    await rig.journal.flushed()
    const resume = rig.disk.stall()
    const frame = Array.from({ length: 8_000 }, (_, i) => ({ ...withId(`${i}`), key: 'k' }))
    let blocks = 0
    for (; rig.journal.metrics?.lostBlocksTotal === 0 && blocks < 200; blocks++) {
      rig.world.timeMs += 1_000
      rig.publish(frame, 'nowhere')
      rig.journal.endBlock()
    }
    expect(rig.journal.metrics!.bytes).toBeLessThan(PENDING_BYTES_MAX)
    expect((await rig.ask('7')).messages).toHaveLength(blocks - 1)
    resume()
    await rig.journal.flushed()
    expect(await rig.ask('none')).toMatchObject({ gaps: [{ lacks: 'events', toMs: rig.wallMs }] })
  })
})

describe('the journal is shortened', () => {
  /** Returns when each message was published. */
  async function fill(rig: Rig, messages: number) {
    const times: number[] = []
    for (let i = 0; i < messages; i++) {
      rig.publish(withId(`${i}`), 'nowhere')
      times.push(rig.wallMs)
      if (i % 50 === 0) await rig.journal.flushed()
    }
    await rig.write()
    return times
  }

  async function expectKnownSince(rig: Rig, times: number[]) {
    const { sinceMs, gaps } = await rig.ask('none')
    const first = times.findIndex((ms) => ms >= sinceMs)
    const found = [await rig.tell(`${first - 1}`), await rig.tell(`${first}`)]
    expect([first > 0, gaps, found]).toEqual([true, [], [[], ['']]])
  }

  it('to its size, and says since when it knows everything', async () => {
    const rig = new Rig({ bytesMax: 64 * KIB })
    const times = await fill(rig, 2_000)
    expect(rig.journal.metrics!.bytes).toBeLessThanOrEqual(64 * KIB)
    expect(rig.disk.bytes).toSatisfy((bytes: number) => bytes > 16 * KIB && bytes <= 64 * KIB)
    await expectKnownSince(rig, times)
  })

  it('to a twentieth of the spare disk space, and to nothing at the reserve', async () => {
    let spare = 2 ** 30
    const rig: Rig = new Rig({ bytesMax: 128 * KIB, spareBytes: () => spare - rig.journal.metrics!.bytes })
    const times = await fill(rig, 1_000)
    spare = 20 * 32 * KIB
    rig.journal.trim()
    expect(rig.journal.metrics!.bytes).toSatisfy((bytes: number) => bytes > 16 * KIB && bytes <= 32 * KIB)
    await expectKnownSince(rig, times)
    spare = 0
    rig.journal.trim()
    await fill(rig, 200)
    expect(rig.disk.paths).toEqual([])
  })

  it('to nothing by a disk that is full without saying so, and goes on afterwards', async () => {
    const { rig } = await threeFiles(({ disk }) => disk.files.failNext('write', 'ENOSPC'))
    expect([await rig.tell('x'), await rig.tell('y'), rig.disk.paths.length]).toEqual([[], ['q purged by app'], 1])
  })

  it('to its age, also while no entry comes', async () => {
    let idleMs = 0
    const rig: Rig = new Rig({ keptMs: 16_000, wallNow: () => rig.wallMs + idleMs })
    const firstMs = rig.wallMs
    rig.publish(withId('x'))
    idleMs = 15_000
    expect(await rig.ask('x')).toMatchObject({ messages: [{}], sinceMs: firstMs })
    await rig.journal.flushed()
    expect(rig.disk.paths).toHaveLength(1)
    idleMs = 16_001
    rig.journal.trim()
    await rig.journal.flushed()
    expect(rig.disk.paths).toEqual([])
    expect(await rig.ask('x')).toMatchObject({ messages: [], sinceMs: rig.wallMs + 1 })
  })
})
