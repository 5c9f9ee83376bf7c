// @needs large-state
/** Two nodes' broadcasts over a link that loses them. */
import { expect, it } from 'vitest'
import type { ListeningClient } from '../../node/base/broadcast-listener.ts'
import { systemClock } from '../../node/base/clock.ts'
import { SendBudget } from '../../node/base/send-budget.ts'
import { Broadcasts } from '../../node/requests/broadcast/broadcasts.ts'
import { Listeners } from '../../node/requests/broadcast/listeners.ts'
import { limits } from '../../wire/limits.ts'
import { eventually } from '../support/eventually.ts'

function clientOf(got: (message: Uint8Array) => unknown): ListeningClient {
  return {
    mayRead: () => true,
    deliver({ rows }) {
      for (const [, [, , message]] of rows) got(message)
      return true
    },
  }
}

it('A node that has lost batches tells the listeners that it had then, without a further broadcast', async () => {
  let isLinked = true
  const nodes: Broadcasts[] = [0, 1].map((own) => {
    const sendBroadcasts = (_to: string, bytes: Uint8Array) => {
      if (isLinked) queueMicrotask(() => nodes[1 - own]!.onBroadcasts(`n${own}`, bytes))
      return true
    }
    return new Broadcasts({
      peerTimeoutMs: 1_000,
      clock: systemClock,
      sendBudget: new SendBudget(systemClock),
      boot: { bootId: 1 },
      mesh: { peerIds: [`n${1 - own}`], sendBroadcasts },
    })
  })
  const listen = (events: unknown[]) => {
    const client = clientOf(([byte]) => events.push(byte))
    nodes[1]!.listen({
      kind: 'channel',
      name: 'news',
      user: '',
      client,
      missed: (count) => events.push(`missed ${count}`),
    })
    return events
  }
  const send = (byte: number) => nodes[0]!.send('news', false, Uint8Array.of(byte))
  const early = listen([])
  expect(await send(1)).toBe(1)
  isLinked = false
  expect(await Promise.all([send(2), send(3)])).toEqual([0, 0])
  const late = listen([])
  isLinked = true
  await eventually(() => early.length === 2)
  expect([await send(4), early, late]).toEqual([2, [1, 'missed 2', 4], [4]])
  expect(nodes.map(({ metrics }) => metrics)).toMatchObject([{ sent: 4 }, { delivered: 3, missed: 2, listeners: 2 }])
  for (const node of nodes) node.stop()
})

it('A burst of large messages arrives in order over a link with a bounded buffer', async () => {
  let bufferedBytes = 0
  const nodes: Broadcasts[] = [0, 1].map((own) => {
    const sendBroadcasts = (_to: string, bytes: Uint8Array) => {
      if (bufferedBytes > 12_000_000) return false
      bufferedBytes += bytes.length
      queueMicrotask(() => {
        bufferedBytes -= bytes.length
        nodes[1 - own]!.onBroadcasts(`n${own}`, bytes)
      })
      return true
    }
    return new Broadcasts({
      peerTimeoutMs: 1_000,
      clock: systemClock,
      sendBudget: new SendBudget(systemClock),
      boot: { bootId: 1 },
      mesh: { peerIds: [`n${1 - own}`], sendBroadcasts },
    })
  })
  const [sent, got] = [[1, 2, 3, 4, 5, 6], [] as unknown[]]
  nodes[1]!.listen({
    kind: 'channel',
    name: 'news',
    user: '',
    client: clientOf(([byte]) => got.push(byte)),
    missed() {},
  })
  await Promise.all(sent.map((byte) => nodes[0]!.send('news', false, Buffer.alloc(4_000_000, byte))))
  for (const node of nodes) node.stop()
  expect(got).toEqual(sent)
})

it('A list of channels is complete up to 16 MiB, and a longer one is an error at each node', async () => {
  const nodes: Broadcasts[] = [0, 1].map((own) => {
    const sendBroadcasts = (_to: string, bytes: Uint8Array) => {
      expect(bytes.length).toBeLessThan(limits.frameBytesMax)
      queueMicrotask(() => nodes[1 - own]!.onBroadcasts(`n${own}`, bytes))
      return true
    }
    return new Broadcasts({
      peerTimeoutMs: 1_000,
      clock: systemClock,
      sendBudget: new SendBudget(systemClock),
      boot: { bootId: 1 },
      mesh: { peerIds: [`n${1 - own}`], sendBroadcasts },
    })
  })
  const listen = (i: number) =>
    nodes[1]!.listen({
      kind: 'channel',
      name: `${i}`.padEnd(248, 'x'),
      user: '',
      client: clientOf(() => {}),
      missed() {},
    })
  for (let i = 0; i < 65_536; i++) listen(i)
  expect((await nodes[0]!.counts('channel', null)).size).toBe(65_536)
  for (let i = 65_536; i < 70_000; i++) listen(i)
  for (const node of nodes) await expect(node.counts('channel', null)).rejects.toThrow('more than 16777216 bytes')
  for (const node of nodes) node.stop()
})

it.each([
  ['channel', limits.broadcastListenersMax],
  ['pattern', limits.broadcastPatternsMax],
] as const)('A user gets half of the free listeners for a %s, and gets them back when they end', (kind, most) => {
  const listeners = new Listeners()
  const fill = (user: string) => {
    const ends: (() => void)[] = []
    expect(() => {
      while (ends.length <= most) {
        ends.push(listeners.add({ kind, name: user + ends.length, user, client: clientOf(() => {}), missed() {} }, 0))
      }
    }).toThrow(/for broadcasts/)
    return ends
  }
  const all = [fill('ann'), fill('bob'), fill('')]
  expect(all.map(({ length }) => length)).toEqual([most / 2, most / 4, most / 4])
  for (const end of all.flat()) end()
  expect(fill('ann')).toHaveLength(most / 2)
})
