/** Clients that leave large replies unread cannot exceed the node's send budget for long. */
import { expect, it } from 'vitest'
import { eventually } from '../../support/eventually.ts'
import { encodeRequest, redisAt, socketAt, useCluster } from './cluster.ts'

const mesh = useCluster()

it('Clients that do not read their replies are disconnected, and a client that reads gets its reply', async () => {
  const redis = redisAt(mesh())
  const textAt = async (path: string) => (await fetch(mesh().url('n1').replace('ws', 'http') + path)).text()
  const metric = async (name: string) =>
    Number(new RegExp(`^meshmq_${name}\\S* (\\d+)`, 'm').exec(await textAt('/metrics'))![1])
  await Promise.all(Array.from({ length: 100 }, () => redis.xadd('events', '*', 'a', Buffer.alloc(400_000))))
  for (let i = 0; i < 6; i++) (await socketAt(mesh())).socket.pause().write(encodeRequest('XRANGE', 'events', '-', '+'))
  await eventually(async () => (await metric('unsent_bytes')) >= (await metric('unsent_budget_bytes')))
  expect(await textAt('/readyz')).toContain('send buffers')
  const lengths = new Set<number>()
  const hasDropped = async () => {
    lengths.add(
      await redis.xrangeBuffer('events', '-', '+').then(
        ({ length }) => length,
        () => 0,
      ),
    )
    return (await metric('listeners_dropped_total')) > 0
  }
  await eventually(hasDropped, { pollMs: 500 })
  expect([...lengths]).toEqual([100])
})
