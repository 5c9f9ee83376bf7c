import { rmSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import type { NodeStatus } from '../../node/index.ts'
import { agreedLeader, get, statusOf } from '../support/admin.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { LoopbackMesh } from './mesh.ts'

/** Elections are quick, so that a change of the leader takes a test little time. */
const quick = { heartbeatMs: 30, electionTimeoutMs: 200 }

const startWithSpare = async () => closeAfterTest(await LoopbackMesh.startWithSpares(quick, 3, 1))

interface Changed {
  readonly status: number
  readonly voters?: readonly string[]
  readonly learners?: readonly string[]
  readonly leader?: string
  readonly error?: { readonly code: string; readonly message: string }
}

/** Sends a change to any node, and follows its redirect to the leader. */
async function change(mesh: LoopbackMesh, what: string, body: object, asked = mesh.runningUrls[0]!): Promise<Changed> {
  const target = new URL(`/cluster/${what}`, asked.replace(/^ws/, 'http'))
  const headers = { 'content-type': 'application/json', connection: 'close' }
  const response = await fetch(target, { method: 'POST', headers, body: JSON.stringify({ timeoutMs: 8_000, ...body }) })
  return { status: response.status, ...((await response.json()) as object) }
}

function rolesIn({ members }: NodeStatus): Record<string, string> {
  return Object.fromEntries(members.map(({ id, role }) => [id, role]))
}

async function filledQueue(mesh: LoopbackMesh, id: string, count: number): Promise<void> {
  const client = await mesh.client(id)
  await client.queue('q').declare()
  await client.queue('q').bind('a')
  await Promise.all(Array.from({ length: count }, (_, n) => client.publish('a', n)))
}

describe('a node that is not a member', () => {
  it('and has an empty directory does not disturb the cluster, and serves no clients', async () => {
    const mesh = await startWithSpare()
    const before = await statusOf(mesh.url(await mesh.leader()))
    await mesh.startNode('n4')
    await eventually(async () => (await statusOf(mesh.url('n1'))).members.find(({ id }) => id === 'n4')?.connected)
    // A member has reached the new node, so it requests no votes.
    await eventually(async () => (await (await get(mesh.url('n4'), '/readyz')).text()).includes('knows of a cluster'))
    await filledQueue(mesh, 'n1', 20)
    const after = await statusOf(mesh.url('n1'))
    expect([after.term, after.leader]).toEqual([before.term, before.leader])
    expect(rolesIn(after)).toEqual({ n1: 'voter', n2: 'voter', n3: 'voter', n4: 'none' })
    expect(await statusOf(mesh.url('n4'))).toMatchObject({ member: 'none', lastIndex: 0 })
    expect((await get(mesh.url('n4'), '/readyz')).status).toBe(503)
  })
})

describe('an operator', () => {
  it('adds a node, promotes it, and removes others, the leader too, through any node', async () => {
    const mesh = await startWithSpare()
    await filledQueue(mesh, 'n2', 30)
    expect(await change(mesh, 'add', { id: 'n4' })).toMatchObject({ status: 409, error: { code: 'Precondition' } })
    await mesh.startNode('n4')
    // The new node knows no leader, so only the members are asked.
    const leads = await agreedLeader(mesh.urls.slice(0, 3))
    await eventually(async () => (await statusOf(mesh.url(leads))).members.at(-1)?.connected)

    for (const asked of mesh.urls.slice(0, 3)) {
      const added = await change(mesh, 'add', { id: 'n4' }, asked)
      if (added.status === 200) expect(added).toMatchObject({ voters: ['n1', 'n2', 'n3'], learners: ['n4'] })
      else expect(added).toMatchObject({ status: 409, error: { message: expect.stringContaining('already') } })
    }
    await mesh.node('n4').ready()
    expect((await statusOf(mesh.url('n4'))).member).toBe('learner')
    expect(await (await mesh.client('n4')).queue('q').stats({ consistent: true })).toMatchObject({ ready: 30 })

    const promoted = await change(mesh, 'promote', { id: 'n4' })
    expect(promoted).toMatchObject({ status: 200, voters: ['n1', 'n2', 'n3', 'n4'], learners: [] })
    await eventually(async () => (await statusOf(mesh.url('n4'))).member === 'voter')

    const leader = await mesh.leader()
    const failed = expect(mesh.node(leader).failed).rejects.toThrow(`node '${leader}' was removed from the cluster`)
    const removed = await change(mesh, 'remove', { id: leader })
    expect(removed).toMatchObject({ status: 200, learners: [] })
    expect(removed.voters).not.toContain(leader)
    await failed
    await mesh.stopNode(leader)

    const client = await mesh.clientOf(mesh.runningUrls)
    for (let n = 0; n < 10; n++) await client.publish('a', n)
    await mesh.agreedState()
    expect(await client.queue('q').stats({ consistent: true })).toMatchObject({ ready: 40 })
    expect(await change(mesh, 'remove', { id: leader })).toMatchObject({ status: 404, error: { code: 'NotFound' } })
  })

  it('removes a follower, whose clients go to other nodes, and which does not disturb the others', async () => {
    const mesh = closeAfterTest(await LoopbackMesh.start(quick))
    const leader = await mesh.leader()
    const [removed, stays] = mesh.ids.filter((id) => id !== leader) as [string, string]
    const client = await mesh.clientOf([mesh.url(removed), mesh.url(stays)])
    await client.queue('q').declare()
    await client.queue('q').bind('a')
    const { term } = await statusOf(mesh.url(leader))
    const failed = expect(mesh.node(removed).failed).rejects.toMatchObject({ code: 'Precondition' })
    expect(await change(mesh, 'remove', { id: removed })).toMatchObject({ status: 200 })
    await failed
    for (let n = 0; n < 20; n++) await client.publish('a', n)
    expect((await statusOf(mesh.url(stays))).sessions).toBe(1)
    // 50 more entries take longer than any election timeout.
    const { commitIndex } = await statusOf(mesh.url(leader))
    await eventually(async () => {
      await client.publish('a', 'more')
      return (await statusOf(mesh.url(leader))).commitIndex > commitIndex + 50
    })
    expect(await statusOf(mesh.url(leader))).toMatchObject({ term, role: 'leader' })
  })

  it('hands leadership over, to a named node or to any', async () => {
    const mesh = closeAfterTest(await LoopbackMesh.start(quick))
    const leader = await mesh.leader()
    const [to] = mesh.ids.filter((id) => id !== leader) as [string]
    expect(await change(mesh, 'transfer', { to })).toMatchObject({ status: 200, leader: to })
    expect(await mesh.leader()).toBe(to)
    const any = await change(mesh, 'transfer', {})
    expect(any.status).toBe(200)
    expect(any.leader).not.toBe(to)
    expect(await change(mesh, 'transfer', { to: 'n9' })).toMatchObject({ status: 409 })
  })
})

describe('a leader that stops gracefully', () => {
  it('hands over first, so that the next leader needs only one term and no election timeout', async () => {
    const mesh = closeAfterTest(await LoopbackMesh.start({ heartbeatMs: 100, electionTimeoutMs: 4_000 }))
    const leader = await mesh.leader()
    const { term } = await statusOf(mesh.url(leader))
    const rest = mesh.ids.filter((id) => id !== leader)
    const client = await mesh.clientOf(rest.map((id) => mesh.url(id)))
    const node = mesh.node(leader)
    const stopped = mesh.stopNode(leader)
    const next = await eventually(async () => rest.find((id) => mesh.node(id).status().role === 'leader'))
    expect((await statusOf(mesh.url(next))).term).toBe(term + 1)
    await client.publish('a', 1, { requireQueue: false })
    await stopped
    // The old leader has followed the new one before it left.
    expect(node.status()).toMatchObject({ role: 'follower', leader: next, term: term + 1 })
  })
})

describe('a node whose directory was emptied', () => {
  it('does not count until a majority admits it, and then becomes a voter again', async () => {
    const mesh = closeAfterTest(await LoopbackMesh.start(quick))
    const leader = await mesh.leader()
    const [wiped, other] = mesh.ids.filter((id) => id !== leader) as [string, string]
    await filledQueue(mesh, leader, 20)
    const { incarnation } = await statusOf(mesh.url(wiped))
    await mesh.stopNode(wiped)
    await mesh.stopNode(other)
    rmSync(mesh.dataDir(wiped), { recursive: true })
    await mesh.startNode(wiped)
    await eventually(async () => (await statusOf(mesh.url(leader))).members.find(({ id }) => id === wiped)?.connected)
    // The emptied node does not count in place of its former directory. So two of three nodes are there, and still no
    // majority.
    await eventually(async () => (await statusOf(mesh.url(leader))).role !== 'leader')
    expect((await get(mesh.url(leader), '/readyz')).status).toBe(503)
    expect(await statusOf(mesh.url(wiped))).toMatchObject({ term: 0, appliedIndex: 0, member: 'none' })

    await mesh.startNode(other)
    await mesh.ready()
    await eventually(async () => (await statusOf(mesh.url(wiped))).member === 'voter')
    expect((await statusOf(mesh.url(wiped))).incarnation).not.toBe(incarnation)
    await mesh.agreedState()
    // Now the node counts, since there is a majority of it and one other.
    await mesh.stopNode(other)
    const client = await mesh.clientOf(mesh.runningUrls)
    await client.publish('a', 'still here', { requireQueue: false })
    expect(await client.queue('q').stats({ consistent: true })).toMatchObject({ ready: 21 })
  })
})
