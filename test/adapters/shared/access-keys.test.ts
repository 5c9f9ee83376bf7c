/** Access keys on a real node: how admins manage them, and what an adapter gets for them from its host. */
import { readdirSync, readFileSync, rmSync } from 'node:fs'
import path from 'node:path'
import { describe, expect, it } from 'vitest'
import { type AccessKey, type Client, connect } from '../../../client/index.ts'
import type { AdapterHost } from '../../../node/adapters/shared/adapter.ts'
import type { NodeOptions } from '../../../node/index.ts'
import { Node } from '../../../node/server.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { realDiskFolder } from '../../support/place.ts'
import { lineAdapter } from './line-adapter.ts'

const accessKeySecret = 'the value that all nodes share, 0123456789'
const listen = '127.0.0.1:0'

function folder(): string {
  const dataDir = realDiskFolder()
  closeAfterTest({ close: async () => rmSync(dataDir, { recursive: true, force: true }) })
  return dataDir
}

/** Starts a node with an adapter that only records its host. */
async function start(options: Partial<NodeOptions> = {}) {
  let host: AdapterHost | undefined
  const createHandler = (given: AdapterHost) => {
    host = given
    return { serve() {}, encodeRejection: () => '', async drain() {} }
  }
  const adapters = { line: { ...lineAdapter(4242), load: async () => ({ createHandler }) } }
  const lines: Record<string, unknown>[] = []
  const log = (message: string, fields?: object) => void lines.push({ message, ...fields })
  const logger = { debug: log, info: log, warn: log, error: log }
  const place = { id: 'n1', listen, dataDir: options.dataDir ?? folder(), cluster: { n1: `ws://${listen}` } }
  const all = { ...place, line: { listen }, tokens: ['master'], accessKeySecret, logger, ...options }
  const node = await Node.start(all, { adapters })
  closeAfterTest({ close: () => node.stop() })
  await node.ready()
  const operator = closeAfterTest(await node.connect({ logger: false }))
  return { node, host: host!, operator, admin: operator.admin, lines }
}

async function addKey({ admin }: Client, user: string): Promise<AccessKey> {
  const key = await admin.generateAccessKey()
  await admin.setUser(user, { accessKeys: { [key.id]: true }, rights: { queues: [`${user}.#`] } })
  return key
}

/** Resolves when the client has closed by itself. */
async function untilClosed(client: Client): Promise<void> {
  for await (const _ of client.status());
}

describe('an access key', () => {
  it('is known to adapters once a user has it, and its secret is shown only once', async () => {
    const { node, host, admin, lines } = await start()
    const { id, secret } = await admin.generateAccessKey()
    expect(`${id} ${secret}`).toMatch(/^[A-Z0-9]{20} [A-Za-z0-9+/]{40}$/)
    expect(host.accessKey(id)).toBeUndefined()
    await admin.setUser('ann', { accessKeys: { [id]: true } })
    expect(host.accessKey(id)).toEqual({ user: 'ann', secret })
    expect((await admin.generateAccessKey()).secret).not.toBe(secret)
    expect(await admin.users()).toEqual([{ user: 'ann', hasPassword: false, tokens: [], accessKeys: [id], rights: {} }])
    expect(lines).toContainEqual(expect.objectContaining({ action: 'setUser', detail: `add access key ${id}` }))

    const backup: Uint8Array[] = []
    for await (const part of admin.backup()) backup.push(part)
    const files = readdirSync(node.config.dataDir, { recursive: true, withFileTypes: true }).filter((f) => f.isFile())
    const shown = JSON.stringify([lines, node.status(), await admin.exportDefinitions()])
    const stored = files.map((file) => readFileSync(path.join(file.parentPath, file.name)))
    for (const bytes of [Buffer.from(shown), Buffer.concat(backup), Buffer.concat(stored)]) {
      expect([id, secret, accessKeySecret].map((text) => bytes.includes(text))).toEqual([true, false, false])
    }
  })

  it('is generated only for admins, and its id is no login', async () => {
    const { node, operator, admin, lines } = await start()
    const { id, secret } = await addKey(operator, 'ann')
    await admin.setUser('ann', { tokens: { main: 'the token of ann, long enough' }, rights: { manage: true } })
    const ann = closeAfterTest(await connect(node.url, { token: 'the token of ann, long enough', logger: false }))
    await expect(ann.admin.generateAccessKey()).rejects.toMatchObject({ code: 'Forbidden' })
    expect(lines.at(-1)).toMatchObject({ by: 'ann', action: 'generateAccessKey', result: 'Forbidden' })
    for (const login of [{ token: id }, { token: secret }, { user: 'ann', password: id }]) {
      await expect(connect(node.url, { ...login, logger: false })).rejects.toMatchObject({ code: 'Unauthorized' })
    }
  })

  it('survives a restart, and a node with another accessKeySecret or none says so', async () => {
    const first = await start()
    const { id, secret } = await addKey(first.operator, 'ann')
    const { dataDir } = first.node.config
    await first.operator.close()
    await first.node.stop()
    const restarted = async (value: string | undefined, check: (host: AdapterHost, client: Client) => unknown) => {
      const { node, host, operator } = await start({ dataDir, accessKeySecret: value })
      await check(host, operator)
      await operator.close()
      await node.stop()
    }
    await restarted(`${accessKeySecret}\n`, (host) => expect(host.accessKey(id)).toEqual({ user: 'ann', secret }))
    await restarted(`${accessKeySecret}!`, (host) => {
      expect(() => host.accessKey(id)).toThrow("was not made with this node's accessKeySecret")
    })
    await restarted(undefined, async (host, { admin }) => {
      const lacking = { code: 'Precondition', message: expect.stringContaining('need the option accessKeySecret') }
      expect(() => host.accessKey(id)).toThrow(expect.objectContaining(lacking))
      expect(host.accessKey('unknown')).toBeUndefined()
      await expect(admin.generateAccessKey()).rejects.toMatchObject(lacking)
    })
  })

  it('moves to another cluster with the definitions', async () => {
    const [from, to] = [await start(), await start()]
    const { id, secret } = await addKey(from.operator, 'ann')
    await to.admin.importDefinitions(JSON.parse(JSON.stringify(await from.admin.exportDefinitions())))
    expect(to.host.accessKey(id)).toEqual({ user: 'ann', secret })
    await expect(to.admin.importDefinitions({ users: [{ user: 'bob', accessKeys: { [id]: true } }] })).rejects.toThrow(
      `nothing was imported: the user 'bob': the access key ${id} belongs to 'ann'`,
    )
  })

  it('needs a valid id and a long accessKeySecret', async () => {
    await expect(start({ accessKeySecret: 'short' })).rejects.toThrow('accessKeySecret: must have at least 32')
    const { node } = await start()
    const { admin } = closeAfterTest(await node.connect({ logger: false }))
    const setKeys = (accessKeys: unknown) => admin.setUser('ann', { accessKeys: accessKeys as never })
    await expect(setKeys({ short: true })).rejects.toThrow('must be 20 upper-case letters and digits')
    await expect(setKeys(['A'.repeat(20)])).rejects.toThrow('must be an object')
  })
})

describe("an adapter's client for an access key", () => {
  it("has the user's permissions and quotas", async () => {
    const { host, operator, admin } = await start()
    const { id } = await addKey(operator, 'ann')
    await admin.setUser('ann', { quotas: { queues: 1, connections: 1 } })
    const ann = closeAfterTest(await host.connectAs(id, 'sqs'))
    await ann.queue('ann.a').declare()
    await expect(ann.queue('payroll').declare()).rejects.toMatchObject({ code: 'Forbidden' })
    await expect(ann.queue('ann.b').declare()).rejects.toMatchObject({ code: 'LimitExceeded' })
    await expect(host.connectAs(id, 'sqs')).rejects.toMatchObject({ code: 'LimitExceeded' })
  })

  it('closes when its key or its user is removed', async () => {
    const { host, operator, admin } = await start()
    const [first, second] = [await addKey(operator, 'ann'), await addKey(operator, 'ann')]
    const [one, other] = [await host.connectAs(first.id, 'sqs'), await host.connectAs(second.id, 'sqs')]
    await Promise.all([untilClosed(closeAfterTest(one)), admin.setUser('ann', { accessKeys: { [first.id]: null } })])
    await other.queue('ann.a').declare()
    await Promise.all([untilClosed(closeAfterTest(other)), admin.removeUser('ann')])
    for (const { id } of [first, second]) {
      expect(host.accessKey(id)).toBeUndefined()
      await expect(host.connectAs(id, 'sqs')).rejects.toMatchObject({ code: 'Unauthorized' })
    }
  })

  it('needs no key only while the cluster is open', async () => {
    const { host, admin } = await start({ tokens: [] })
    const anybody = closeAfterTest(await host.connectAs(undefined, 'sqs'))
    await anybody.queue('a').declare()
    const { id } = await admin.generateAccessKey()
    const root = { accessKeys: { [id]: true }, rights: { admin: true } } as const
    await expect(admin.setUser('root', root)).rejects.toThrow('a password or a token')
    await Promise.all([untilClosed(anybody), admin.setUser('root', { ...root, tokens: { a: 'sixteen letters!' } })])
    await expect(host.connectAs(undefined, 'sqs')).rejects.toMatchObject({ code: 'Unauthorized' })
  })
})

it('a login that an adapter rejects is counted and logged', async () => {
  const { node, host, admin, lines } = await start()
  await admin.setUser('ann', { rights: { admin: true }, tokens: { main: 'the token of the user ann' } })
  host.rejectLogin('ann', '127.0.0.1')
  host.rejectLogin('a-token-in-place-of-a-name', undefined)
  const login = { message: 'audit', action: 'login', subject: 'accessKey', result: 'Unauthorized' }
  expect(lines.slice(-2)).toMatchObject([
    { ...login, by: 'ann', from: '127.0.0.1' },
    { ...login, by: 'unknown' },
  ])
  const metrics = await fetch(`${node.url.replace(/^ws/, 'http')}/metrics`, {
    headers: { authorization: 'Bearer master' },
  })
  expect(await metrics.text()).toMatch(/^meshmq_failed_logins_total\S* 2$/m)
})
