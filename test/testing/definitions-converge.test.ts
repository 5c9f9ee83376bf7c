/** An import also does what the file does not show as a difference, and leaves nothing for the next import. */
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import type { Client, Definitions } from '../../client/index.ts'
import { TestMesh } from '../../node/testing/index.ts'

const rights = { queues: ['#'], publish: ['#'] }
const tokenOf = (user: string) => `the token of the user ${user}`
let mesh: TestMesh
let root: Client

const connect = (user: string) => mesh.connect({ logger: false, token: tokenOf(user) })
const addAnn = () => root.admin.setUser('ann', { tokens: { main: tokenOf('ann') }, rights })

beforeEach(async () => {
  mesh = await TestMesh.start()
  const all = { ...rights, admin: true, manage: true, observe: true }
  await (await mesh.connect({ logger: false })).admin.setUser('root', {
    tokens: { main: tokenOf('root') },
    rights: all,
  })
  root = await connect('root')
})

afterEach(() => mesh.close())

/** Imports the file twice, and returns the changes that were planned at first. */
async function converge(file: Definitions, prune: string[] = []) {
  const { changes } = await root.admin.diffDefinitions(file, { prune })
  await root.admin.importDefinitions(file, { prune })
  const after = await root.admin.exportDefinitions()
  expect((await root.admin.diffDefinitions(file, { prune })).changes).toEqual([])
  await root.admin.importDefinitions(file, { prune })
  expect(await root.admin.exportDefinitions()).toEqual(after)
  return changes
}

describe('a schedule that cannot run', () => {
  let exported: Definitions
  const withoutOwner = () => ({ schedules: exported.schedules!.map(({ owner, ...rest }) => rest) })
  const state = async () => (await root.schedules()).map(({ owner, problem }) => [owner, problem?.kind])

  beforeEach(async () => {
    await addAnn()
    await root.queue('jobs').declare()
    await (await connect('ann')).schedule('nightly', { cron: '0 2 * * *' }, { queue: 'jobs', body: 1 })
    exported = await root.admin.exportDefinitions()
  })

  it.each(['was removed', 'may not publish'])('goes to the importer if its owner %s', async (how) => {
    if (how === 'was removed') await root.admin.removeUser('ann')
    else await root.admin.setUser('ann', { rights: { queues: [], publish: [] } })
    expect(await converge(withoutOwner())).toMatchObject([{ action: 'change', kind: 'schedule' }])
    expect(await state()).toEqual([['root', undefined]])
  })

  it.each(['exists again', 'is in the file'])('goes back to an owner who %s', async (how) => {
    await root.admin.removeUser('ann')
    if (how === 'exists again') await addAnn()
    await converge(exported)
    expect(await state()).toEqual([['ann', undefined]])
  })

  it('stays orphaned while the owner that the file names is missing', async () => {
    await root.admin.removeUser('ann')
    expect(await converge({ schedules: exported.schedules! })).toEqual([])
    expect((await state())[0]![1]).toBe('orphaned')
  })
})

describe('a new virtual host and a user with wildcards', () => {
  const user = { user: 'rabbit', rights: { read: ['#'] }, denied: { read: ['secret.#'] } }
  const denied = async () =>
    (await root.admin.exportDefinitions()).users!.find((each) => each.user === 'rabbit')!.denied

  beforeEach(() => root.admin.importDefinitions({ users: [user] }))

  it.each([
    ['is unchanged', user, []],
    ['changes', { ...user, quotas: { queues: 5 } }, []],
    ['is pruned', { user: 'rabbit', rights: user.rights }, ['rabbit']],
  ])('stays denied if the user %s', async (_, wanted, prune) => {
    await converge({ users: [wanted], virtualHosts: ['legal'] }, prune)
    expect((await denied())!.read).toContain('legal.*.#')
    expect((await denied())!.read!.includes('secret.#')).toBe(prune.length === 0)
  })

  it.each(['at once', 'later'])('opens if the file grants it %s', async (when) => {
    if (when === 'later') await converge({ users: [user], virtualHosts: ['legal'] })
    await converge({ users: [{ ...user, rights: { read: ['#', 'legal.#'] } }], virtualHosts: ['legal'] })
    expect(await denied()).toEqual(user.denied)
  })
})
