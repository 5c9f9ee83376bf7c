/**
 * Nodes that start with the wrong data directory: one that was replaced, an older copy, one of another cluster. And a
 * fresh directory whose node stops while it is being admitted to the cluster.
 */
import { cpSync, renameSync, rmSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import type { Logger } from '../../node/index.ts'
import { nodeFiles } from '../../node/storage/files/node-files.ts'
import { writeBoot } from '../../node/storage/store/boot-counter.ts'
import { get, statusOf } from '../support/admin.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { LoopbackMesh } from './mesh.ts'

interface Line {
  readonly text: string
  readonly fields: Record<string, unknown>
}

/** A logger, and the warnings that it got. */
function recordWarnings(): { readonly warnings: Line[]; readonly logger: Logger } {
  const warnings: Line[] = []
  const none = () => {}
  return {
    warnings,
    logger: { debug: none, info: none, error: none, warn: (text, fields = {}) => void warnings.push({ text, fields }) },
  }
}

const quick = { heartbeatMs: 30, electionTimeoutMs: 200 }

const REJECTED = 'rejected a member whose data directory was replaced'

async function roleOf(mesh: LoopbackMesh, asked: string, id: string): Promise<string | undefined> {
  return (await statusOf(mesh.url(asked))).members.find((member) => member.id === id)?.role
}

async function isLinked(mesh: LoopbackMesh, asked: string, id: string): Promise<boolean> {
  return (await statusOf(mesh.url(asked))).members.find((member) => member.id === id)?.connected === true
}

describe('a directory that another one has replaced', () => {
  it('is refused when it comes back: its node stops and says why, and the newer directory goes on', async () => {
    const { logger, warnings } = recordWarnings()
    const mesh = closeAfterTest(await LoopbackMesh.start({ ...quick, logger }))
    const leader = await mesh.leader()
    const [id, other] = mesh.ids.filter((each) => each !== leader) as [string, string]
    const directory = mesh.dataDir(id)
    await mesh.stopNode(id)
    renameSync(directory, `${directory}-old`)
    await mesh.startNode(id)
    await eventually(async () => (await statusOf(mesh.url(id))).member === 'voter')
    const { incarnation } = await statusOf(mesh.url(id))
    await mesh.stopNode(id)
    renameSync(directory, `${directory}-new`)
    renameSync(`${directory}-old`, directory)
    const { term } = await statusOf(mesh.url(leader))

    const old = await mesh.startNode(id)
    await expect(old.failed).rejects.toMatchObject({
      code: 'Precondition',
      message: expect.stringContaining(`was replaced: node '${id}' is the directory ${incarnation} now`),
    })
    await mesh.stopNode(id)
    expect(warnings.filter(({ text }) => text === REJECTED)).toMatchObject([
      { fields: { peer: id, replacedBy: incarnation } },
    ])
    // The old directory did not disturb the leader, and the membership does not list it.
    expect(await statusOf(mesh.url(leader))).toMatchObject({ term, role: 'leader' })
    expect(await roleOf(mesh, leader, id)).toBe('voter')

    rmSync(directory, { recursive: true })
    renameSync(`${directory}-new`, directory)
    await mesh.startNode(id)
    await mesh.ready()
    expect((await statusOf(mesh.url(id))).member).toBe('voter')
    await mesh.stopNode(other)
    const client = await mesh.client(id)
    await client.publish('a', 'it counts', { requireQueue: false })
  })

  it('is admitted each time that it was emptied', async () => {
    const mesh = closeAfterTest(await LoopbackMesh.start(quick))
    const leader = await mesh.leader()
    const [id] = mesh.ids.filter((each) => each !== leader) as [string]
    for (let round = 0; round < 2; round++) {
      const { incarnation } = await statusOf(mesh.url(id))
      await mesh.stopNode(id)
      rmSync(mesh.dataDir(id), { recursive: true })
      await mesh.startNode(id)
      await eventually(async () => (await statusOf(mesh.url(id))).member === 'voter')
      expect((await statusOf(mesh.url(id))).incarnation).not.toBe(incarnation)
    }
    await mesh.agreedState()
  })

  it('is admitted also if the clock of its machine was ahead before that, and has been corrected', async () => {
    const mesh = closeAfterTest(await LoopbackMesh.start(quick))
    const leader = await mesh.leader()
    const [id, other] = mesh.ids.filter((each) => each !== leader) as [string, string]
    await mesh.stopNode(id)
    // A start takes its number from the clock, or the next one if the directory remembers a higher one.
    await writeBoot(nodeFiles, mesh.dataDir(id), Date.now() + 400 * 24 * 60 * 60 * 1000)
    await mesh.startNode(id)
    await mesh.ready()
    await mesh.stopNode(id)
    rmSync(mesh.dataDir(id), { recursive: true })
    await mesh.startNode(id)
    await mesh.ready()
    await eventually(async () => (await statusOf(mesh.url(id))).member === 'voter')
    await mesh.stopNode(other)
    const client = await mesh.client(id)
    await client.publish('a', 'it counts', { requireQueue: false })
  })
})

describe('an older copy of a directory', () => {
  it('is in doubt even if the leader began to lead after the copy was put back, and catches up', async () => {
    const errors: string[] = []
    const quiet = () => {}
    const logger = { debug: quiet, info: quiet, warn: quiet, error: (text: string) => void errors.push(text) }
    const mesh = closeAfterTest(await LoopbackMesh.start(quick))
    const leader = await mesh.leader()
    const [id, other] = mesh.ids.filter((each) => each !== leader) as [string, string]
    const directory = mesh.dataDir(id)
    await mesh.stopNode(id)
    cpSync(directory, `${directory}-copy`, { recursive: true })
    await mesh.startNode(id)
    await mesh.ready()
    const client = await mesh.client(other)
    await client.publish('a', 'the copy lacks this', { requireQueue: false })
    await mesh.stopNode(id)
    rmSync(directory, { recursive: true })
    renameSync(`${directory}-copy`, directory)
    // Whichever of the two leads next, it has no record of the entries that the third node had acknowledged.
    await mesh.stopNode(leader)
    await mesh.startNode(leader)
    await mesh.leader()
    await mesh.startNode(id, { logger })
    await eventually(() => errors.some((text) => text.startsWith('this data directory is an older copy of itself')))
    await eventually(async () => (await statusOf(mesh.url(id))).doubt === 0)
    await mesh.ready()
    await mesh.agreedState()
  })
})

describe('a fresh directory', () => {
  it('becomes a voter even if its node is stopped after each step', async () => {
    const mesh = closeAfterTest(await LoopbackMesh.start(quick))
    const leader = await mesh.leader()
    const [id] = mesh.ids.filter((each) => each !== leader) as [string]
    await mesh.stopNode(id)
    rmSync(mesh.dataDir(id), { recursive: true })
    const leads = mesh.node(leader)
    const incarnations = new Set<string>()
    const steps = [
      // The leader lists the node, which may hold nothing yet.
      () => leads.status().members.some((member) => member.id === id && member.progress?.matchIndex === 0),
      () => mesh.node(id).status().appliedIndex > 0,
      () => mesh.node(id).status().member === 'learner',
    ]
    for (const step of steps) {
      await mesh.startNode(id)
      await eventually(() => step() || mesh.node(id).status().member === 'voter')
      incarnations.add(mesh.node(id).status().incarnation)
      await mesh.stopNode(id)
    }
    await mesh.startNode(id)
    await eventually(() => mesh.node(id).status().member === 'voter')
    expect(incarnations.size).toBe(1)
    await mesh.agreedState()
  })
})

describe('a directory of another cluster with the same name and secret', () => {
  it('gets no link to nodes that know that they belong to another cluster', async () => {
    const { logger, warnings } = recordWarnings()
    const mesh = closeAfterTest(await LoopbackMesh.startWithSpares({ ...quick, logger }, 3, 2))
    // n5 bootstraps a cluster of its own. It would not if a member reached it first.
    const members = mesh.ids.slice(0, 3)
    await Promise.all(members.map((id) => mesh.stopNode(id)))
    await mesh.startNode('n5', { cluster: { n5: mesh.url('n5') } })
    await mesh.node('n5').ready()
    await mesh.stopNode('n5')
    await Promise.all(members.map((id) => mesh.startNode(id)))
    await Promise.all(members.map((id) => mesh.node(id).ready()))
    await mesh.startNode('n5')
    await mesh.node('n5').ready()
    const warning = /peer 'n5' belongs to another cluster of this name/
    await eventually(() => warnings.some(({ fields }) => warning.test(String(fields.error))))
    for (const id of members) expect(await isLinked(mesh, id, 'n5')).toBe(false)
    expect((await get(mesh.url('n1'), '/readyz')).status).toBe(200)

    // n4 knows no cluster yet. So it may have links to all nodes, until it belongs to one of the clusters.
    await mesh.startNode('n4')
    await eventually(async () => (await isLinked(mesh, 'n4', 'n5')) && (await isLinked(mesh, 'n5', 'n4')))
    const leads = members.find((id) => mesh.node(id).status().role === 'leader')!
    await eventually(() => isLinked(mesh, leads, 'n4'))
    const answer = await fetch(new URL('/cluster/add', mesh.url(leads).replace(/^ws/, 'http')), {
      method: 'POST',
      headers: { 'content-type': 'application/json', connection: 'close' },
      body: JSON.stringify({ id: 'n4', timeoutMs: 8_000 }),
    })
    expect(answer.status).toBe(200)
    await eventually(async () => (await statusOf(mesh.url('n4'))).member === 'learner')
    await eventually(async () => !(await isLinked(mesh, 'n4', 'n5')) && !(await isLinked(mesh, 'n5', 'n4')))
    expect((await statusOf(mesh.url('n4'))).clusterId).not.toBe((await statusOf(mesh.url('n5'))).clusterId)
  })
})
