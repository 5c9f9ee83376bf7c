/** The disks of a majority are lost: the nodes report this, and the remaining directory becomes a new cluster. */
import { rmSync } from 'node:fs'
import { expect, it } from 'vitest'
import { backupNode, restoreNode } from '../../node/index.ts'
import { lostMajority } from '../../node/members/lost-voters.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { LoopbackMesh } from './mesh.ts'

it('Two of three nodes come back empty, all log why there is no leader, and the third directory is rescued', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({ segmentBytes: 2 * 1024 * 1024 }))
  const client = await mesh.client('n1', { logger: false })
  await client.queue('jobs').declare()
  for (const body of ['a', 'b']) await client.queue('jobs').send(body)
  await client.close()
  await Promise.all(mesh.ids.map((id) => mesh.stopNode(id)))
  for (const id of ['n2', 'n3']) rmSync(mesh.dataDir(id), { recursive: true })
  const logs = new Map(mesh.ids.map((id) => [id, [] as string[]]))
  for (const [id, lines] of logs) {
    const keep = (line: string) => void lines.push(line)
    await mesh.startNode(id, { logger: { debug() {}, info() {}, warn: keep, error: keep } })
  }
  await eventually(() => [...logs.values()].every((lines) => lines.join().includes('no leader can be elected')))
  expect(mesh.node('n1').status().alarms).toContainEqual(expect.stringMatching(/n2, n3 came back .* --data DIR/))

  await Promise.all(mesh.ids.map((id) => mesh.stopNode(id)))
  const rescued = closeAfterTest(await LoopbackMesh.prepare({}, 1))
  const member = { id: 'n1', cluster: { n1: rescued.url('n1') }, dataDir: rescued.dataDir('n1') }
  await restoreNode({ file: backupNode(mesh.dataDir('n1')), ...member })
  const there = closeAfterTest(await (await rescued.startNode('n1')).connect())
  expect((await there.queue('jobs').peek({ max: 9 })).map(({ body }) => body)).toEqual(['a', 'b'])
})

it.each([
  { voters: 'abc', outgoing: '', emptied: 'b', isLost: false },
  { voters: 'ab', outgoing: '', emptied: 'b', isLost: true },
  { voters: 'abcde', outgoing: '', emptied: 'bc', isLost: false },
  { voters: 'abcde', outgoing: '', emptied: 'bcd', isLost: true },
  { voters: 'abc', outgoing: 'ab', emptied: 'b', isLost: true },
])('Voters $voters, outgoing $outgoing, emptied $emptied, the rest down: lost is $isLost', (row) => {
  const members = (ids: string) => [...ids].map((id) => ({ id, incarnation: 'old' }))
  const membership = {
    clusterId: 'c',
    voters: members(row.voters),
    votersOutgoing: members(row.outgoing),
    learners: [],
  }
  const directoriesOf = (id: string) => (row.emptied.includes(id) ? [{ incarnation: 'new', clusterId: undefined }] : [])
  expect(lostMajority(membership, directoriesOf) !== undefined).toBe(row.isLost)
})
