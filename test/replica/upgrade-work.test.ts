/** How whole simulated nodes raise the machine version of data that is older than the previous release's. */
import { expect, it } from 'vitest'
import { EntryType } from '../../raft/index.ts'
import { MACHINE_VERSION_MIN } from '../../wire/machine-version.ts'
import { oldCluster } from '../streams/support/old-directories.ts'
import { hasAllRuns } from '../support/property.ts'

const STRIDE = hasAllRuns ? 1 : 7

it('an idle cluster fails the parents that machine version 6 has redriven without their children', async () => {
  const { cluster } = await oldCluster('redriven-parent')
  await cluster.restart()
  const machine = () => cluster.leader.core!.replica.machine
  await cluster.until(() => machine().queues.stats('parents')!.deadLettered === 2)
  expect(machine().queues.stats('parents')!.ready).toBe(0)
})

it('one node among absent members serves nobody, and leaves its log and its machine version as they are', async () => {
  const { cluster } = await oldCluster('compacted-3')
  const node = cluster.nodes[0]!
  node.start()
  await cluster.until(() => node.core !== undefined)
  const { replica } = node.core!
  const { term, lastIndex } = replica.driver.status()
  await cluster.pass(30_000)
  expect([replica.ready, replica.machine.version]).toEqual([false, 5])
  expect(replica.driver.status()).toMatchObject({ term, lastIndex })
})

it('no command is appended under the old rules, at whichever step all nodes lose their power', async () => {
  for (let steps = 0, isOver = false; !isOver; steps += STRIDE) {
    const { cluster } = await oldCluster('compacted-3')
    const nodes = cluster.nodes.slice(0, 2)
    const replicas = () => nodes.flatMap(({ core }) => (core === undefined ? [] : [core.replica]))
    for (const node of nodes) node.start()
    await cluster.until(() => replicas().length === nodes.length)
    const oldEnd = Math.max(...replicas().map(({ driver }) => driver.status().lastIndex))
    await cluster.until(() => replicas().some(({ role }) => role.role === 'leader'))
    const check = () => {
      if (!replicas().every(({ hasOlderRules }) => hasOlderRules)) return
      for (const { driver, ready } of replicas()) {
        expect(ready).toBe(false)
        for (let index = oldEnd + 1; index <= driver.status().lastIndex; index++)
          expect(driver.entry(index)?.type).not.toBe(EntryType.command)
      }
    }
    const end = cluster.scheduler.steps + steps
    await cluster.until(() => {
      check()
      return cluster.scheduler.steps >= end
    })
    isOver = replicas().every(({ ready }) => ready)
    for (const node of nodes) node.crash(true)
    await cluster.restart()
    expect(replicas().map(({ machine }) => machine.version)).toEqual([MACHINE_VERSION_MIN, MACHINE_VERSION_MIN])
    const client = await cluster.connect()
    const last = await cluster.run(
      client
        .stream('c')
        .read({ from: { offset: 8 }, follow: false })
        .next(),
    )
    expect(String(last.value?.body).trim()).toBe('8 b')
  }
}, 600_000)
