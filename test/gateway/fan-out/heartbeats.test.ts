import { expect, it } from 'vitest'
import { WriteScheduler } from '../../../node/base/write-scheduler.ts'
import { Heartbeats } from '../../../node/gateway/heartbeats.ts'
import { FrameKind } from '../../../wire/frame.ts'
import { partedFrame } from '../../../wire/frames/session.ts'
import { ManualClock } from '../../client/support/manual-clock.ts'
import { FakeSocket, sessionOn } from '../fake-client.ts'

const INTERVAL_MS = 5_000

it('Each session is visited twice in an interval, few at a time, and no timer outlives the sessions', async () => {
  const clock = new ManualClock()
  const visits: { session: number; atMs: number }[] = []
  const heartbeats = new Heartbeats<number>(clock, INTERVAL_MS, new WriteScheduler(clock), (session) => {
    visits.push({ session, atMs: clock.now() })
  })
  const removers = Array.from({ length: 1_000 }, (_, session) => heartbeats.add(session))
  await clock.advance(3 * INTERVAL_MS)
  for (const atOnce of Map.groupBy(visits, ({ atMs }) => atMs).values()) expect(atOnce.length).toBeLessThanOrEqual(64)
  const bySession = Map.groupBy(visits, ({ session }) => session)
  const gaps = [...bySession.values()].flatMap((all) => all.slice(1).map(({ atMs }, i) => atMs - all[i]!.atMs))
  expect([bySession.size, new Set(gaps)]).toEqual([1_000, new Set([INTERVAL_MS / 2])])
  for (const remove of removers) remove()
  expect(clock.timers).toBe(0)
})

it('Heartbeats wait for the next turn, and not for all deliveries that wait', async () => {
  const clock = new ManualClock()
  const turns: (() => void)[] = []
  const writes = new WriteScheduler({ defer: (callback) => void turns.push(callback) })
  const written: string[] = []
  new Heartbeats<number>(clock, INTERVAL_MS, writes, () => written.push('heartbeat')).add(1)
  for (let i = 0; i < 1_000; i++) {
    writes.whenRoom(() => {
      written.push('deliveries')
      writes.spend(Number.MAX_SAFE_INTEGER)
    })
  }
  await clock.advance(INTERVAL_MS / 2)
  turns.shift()!()
  expect(written).toEqual(['deliveries', 'heartbeat', 'deliveries'])
})

it('An idle connection gets a heartbeat at every second visit, and a busy one with its next frame', () => {
  const socket = new FakeSocket()
  const session = sessionOn(socket)
  const kindsAfter = (step: () => void) => {
    step()
    return socket.sent.splice(0).map(([kind]) => kind)
  }
  const visit = () => session.keepAlive(3_600_000)
  const send = () => session.send(partedFrame)
  expect([visit, visit, visit, send, send, visit].map(kindsAfter)).toEqual([
    [],
    [FrameKind.heartbeat],
    [],
    [FrameKind.parted, FrameKind.heartbeat],
    [FrameKind.parted],
    [],
  ])
  session.heartbeat()
  socket.sent.length = 0
  // The last heartbeat is older than such an interval, as after a stall.
  expect(kindsAfter(() => session.keepAlive(-1))).toEqual([FrameKind.heartbeat])
})
