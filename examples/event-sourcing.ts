/**
 * Event sourcing: the state of an account is the sum of its events. Ten withdrawals race for the same money, and
 * `expectedOffset` lets none of them decide on an outdated balance. A group keeps a view of all balances in a store.
 */
import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect, MeshError } from 'meshmq'
import { startNode } from 'meshmq/node'

const server = 'ws://127.0.0.1:7301'
const dataDir = await mkdtemp(join(tmpdir(), 'meshmq-event-sourcing-'))
const node = await startNode({ id: 'n1', listen: '127.0.0.1:7301', dataDir, cluster: { n1: server } })
await node.ready()

const client = await connect(server, { logger: false })
const accounts = client.stream<{ amount: number }>('accounts')
const balances = client.store<number>('balances')
await accounts.declare({ retention: 'forever', keys: true })
await balances.declare()

/** Returns false if the account would be overdrawn. */
async function book(account: string, amount: number): Promise<boolean> {
  for (;;) {
    let balance = 0
    let last: number | null = null
    for await (const event of accounts.read({ key: account, follow: false })) {
      balance += event.body.amount
      last = event.offset
    }
    if (balance + amount < 0) return false
    try {
      await accounts.append('accounts.booked', { amount }, { key: account, expectedOffset: last })
      return true
    } catch (error) {
      // Another event came first, so the decision is made again.
      if (!(error instanceof MeshError && error.code === 'Conflict')) throw error
    }
  }
}

// A group delivers the events of one key one at a time. The transaction counts each of them exactly once.
const view = accounts.group('view')
await view.declare()
await view.consume(async (event) => {
  const before = await balances.get(event.key!)
  await client.transaction((tx) => {
    tx.set(balances, event.key!, (before?.value ?? 0) + event.body.amount, { ifRevision: before?.revision ?? null })
    tx.ack(event)
  })
})

await book('a-1', 100)
const outcomes = await Promise.all(Array.from({ length: 10 }, () => book('a-1', -30)))
console.log('withdrawals that passed:', outcomes.filter(Boolean).length)
assert.equal(outcomes.filter(Boolean).length, 3)

for await (const { value } of balances.watch('a-1')) if (value === 10) break
console.log('balance in the view:', (await balances.get('a-1'))?.value)

await client.close()
await node.stop()
await rm(dataDir, { recursive: true })
console.log('done')
