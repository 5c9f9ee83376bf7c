/** A client that has changed nodes may already have got the broadcasts that still wait at its new node. */
import { expect, it } from 'vitest'
import type { ListeningClient } from '../../node/base/broadcast-listener.ts'
import { SendBudget } from '../../node/base/send-budget.ts'
import { Inbox } from '../../node/requests/broadcast/inbox.ts'
import { Listeners } from '../../node/requests/broadcast/listeners.ts'
import { ManualClock } from '../client/support/manual-clock.ts'

it('A listener gets none of the broadcasts that were waiting when it began, and all later ones', async () => {
  const clock = new ManualClock()
  const [listeners, budget] = [new Listeners(), new SendBudget(clock)]
  const inbox = new Inbox(listeners, budget)
  const got: number[][] = []
  const counts: number[] = []
  const listen = (nowMs: number) => {
    const own: number[] = []
    const client: ListeningClient = {
      mayRead: () => true,
      deliver: ({ rows }) => own.push(...rows.map(([, [, , message]]) => message[0]!)) > 0,
    }
    got.push(own)
    listeners.add({ kind: 'channel', name: 'a', user: '', client, missed: () => expect.unreachable() }, nowMs)
  }
  const arrive = (n: number) => inbox.add([['a', false, Uint8Array.of(n)]], n, (each) => counts.push(...each))
  budget.writes.spend(Number.MAX_SAFE_INTEGER)
  for (const n of [1, 2, 3]) {
    listen(n)
    arrive(n)
  }
  listen(4)
  await clock.settle()
  expect([got, counts]).toEqual([
    [[1, 2, 3], [2, 3], [3], []],
    [1, 2, 3],
  ])
})
