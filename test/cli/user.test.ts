/** Tests `meshmq user` against a cluster of one node whose configuration has a token. */
import { rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { connect } from '../../client/index.ts'
import { type MeshNode, startNode } from '../../node/index.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { IdentityProvider } from '../support/identity-provider.ts'
import { freePorts, realDiskFolder } from '../support/place.ts'
import { runCli } from './run-cli.ts'

const lines: { message: string; fields: unknown }[] = []
const log = (message: string, fields?: object) => void lines.push({ message, fields })

let folder: string
let node: MeshNode
let environment: Record<string, string>

function mesh(...args: string[]) {
  return runCli(args, { environment })
}

beforeAll(async () => {
  folder = realDiskFolder()
  const [port] = await freePorts(1)
  const url = `ws://127.0.0.1:${port}`
  environment = { MESHMQ_SERVERS: url, MESHMQ_TOKEN: 'master' }
  const logger = { debug() {}, info() {}, warn: log, error: log }
  const place = { id: 'n1', listen: `127.0.0.1:${port}`, dataDir: path.join(folder, 'n1'), cluster: { n1: url } }
  node = await startNode({ ...place, thread: false, tokens: ['master'], accessKeySecret: 'x'.repeat(32), logger })
  await node.ready()
})

afterAll(async () => {
  await node.stop()
  rmSync(folder, { recursive: true, force: true })
})

it('meshmq user creates users, changes their permissions and tokens, and removes them', async () => {
  const added = await mesh('user', 'add', 'billing', '--new-token', 'main', '--queues', 'billing.#', '--observe')
  expect(added).toMatchObject({ code: 0, stderr: '' })
  const program = await connect(environment.MESHMQ_SERVERS!, { token: added.stdout.trim(), logger: false })
  await program.queue('billing.a').declare()
  expect((await mesh('user', 'add', 'billing', '--new-token', 'x')).stderr).toContain(
    "there is a user 'billing' already",
  )
  await mesh('user', 'allow', 'billing', '--queues', 'a', '--publish', 'a', '--publish', 'b', '--manage')
  await mesh('user', 'deny', 'billing', '--queues', 'billing.#', '--publish', 'a', '--observe')
  expect((await mesh('user', 'ls')).stdout).toBe(
    'USER     PASSWORD  TOKENS  RIGHTS\nbilling  no        main    publish=b queues=a manage\n',
  )
  await expect(program.queue('billing.a').declare()).rejects.toMatchObject({ code: 'Forbidden' })
  await program.close()
  expect((await mesh('user', 'allow', 'billing')).code).toBe(2)
  expect((await mesh('user', 'allow', 'nobody', '--admin')).stderr).toContain("there is no user 'nobody'")
  expect((await mesh('user', 'rm', 'billing', '--yes')).code).toBe(0)
  expect((await mesh('user', 'ls')).stdout).toBe('no users\n')
}, 60_000)

it('A new password comes from a file or a variable, and never from the command line', async () => {
  const file = path.join(folder, 'password')
  writeFileSync(file, 'from a file\n')
  expect((await mesh('user', 'add', 'ann', '--admin')).stderr).toContain('--new-password-file')
  expect(await mesh('user', 'add', 'ann', '--admin', '--new-password-file', file)).toMatchObject({
    code: 0,
    stdout: '',
  })
  const ann = await connect(environment.MESHMQ_SERVERS!, { user: 'ann', password: 'from a file', logger: false })
  expect(await ann.admin.users()).toMatchObject([{ user: 'ann', hasPassword: true }])
  await ann.close()
  const login = ['--user', 'ann', '--password-file', file]
  expect(JSON.parse((await mesh('cluster', 'status', '--json', ...login)).stdout)).toMatchObject({ node: 'n1' })
  expect((await mesh('queue', 'declare', 'mine', ...login)).stderr).toContain("lacks the right 'configure' for 'mine'")
  const changed = { environment: { ...environment, MESHMQ_NEW_PASSWORD: 'from a variable' } }
  expect((await runCli(['user', 'passwd', 'ann'], changed)).code).toBe(0)
  const refused = connect(environment.MESHMQ_SERVERS!, { user: 'ann', password: 'from a file', logger: false })
  await expect(refused).rejects.toMatchObject({ code: 'Unauthorized' })
}, 60_000)

it('The log has a line for each change, with who made it and from where, and no secrets', async () => {
  const audit = lines.filter(({ message }) => message === 'audit').map(({ fields }) => fields)
  const by = { by: 'tokenHolder', from: '127.0.0.1', result: 'done' }
  expect(audit[0]).toMatchObject({ ...by, action: 'setUser', subject: 'billing' })
  expect(audit.at(-1)).toMatchObject({ by: 'ann', action: 'login', result: 'Unauthorized' })
  expect(audit.at(-2)).toMatchObject({ ...by, action: 'setUser', subject: 'ann' })
  expect(audit).toContainEqual(expect.objectContaining({ ...by, action: 'removeUser', subject: 'billing' }))
  expect(JSON.stringify(lines)).not.toMatch(/from a|scrypt/)
})

it('meshmq user deny excepts a queue from a wider pattern, and warns when it changes nothing', async () => {
  const rights = ['--queues', '#', '--publish', 'a.b', '--manage']
  const token = (await mesh('user', 'add', 'wide', '--new-token', 'main', ...rights)).stdout.trim()
  const program = await connect(environment.MESHMQ_SERVERS!, { token, logger: false })
  const denied = await mesh(
    'user',
    'deny',
    'wide',
    '--queues',
    'pay.#',
    '--publish',
    'a.*',
    '--respond',
    'r',
    '--observe',
  )
  expect(denied.code).toBe(0)
  expect(denied.stderr).toMatch(/had no permission 'respond' for 'r'[\s\S]*still has the permission 'observe'/)
  await expect(program.queue('pay.roll').declare()).rejects.toMatchObject({ code: 'Forbidden' })
  await expect(program.publish('a.b', 1)).rejects.toMatchObject({ code: 'Forbidden' })
  await program.queue('other').declare()
  expect((await mesh('user', 'allow', 'wide', '--queues', 'pay.roll')).stderr).toContain("the denied pattern 'pay.#'")
  await mesh('user', 'quota', 'wide', '--max-queues', '2', '--max-connections', 'none')
  expect((await mesh('user', 'ls')).stdout).toMatch(/queues=# manage denied:queues=pay\.# +queues=1\/2\n/)
  await mesh('user', 'quota', 'wide', '--max-keys', '5', '--max-store-bytes', '1KiB', '--max-partitions', '0')
  expect((await mesh('user', 'ls')).stdout).toContain('queues=1/2 keys=0/5 storeBytes=0/1024 partitions=0/0\n')
  await mesh('user', 'quota', 'wide', '--max-disk-bytes', '1MiB', '--max-redis-pending-entries', '7')
  expect((await mesh('user', 'ls')).stdout).toContain('diskBytes=0/1048576 redisPendingEntries=0/7\n')
  await mesh('user', 'allow', 'wide', '--queues', 'pay.#')
  await program.queue('pay.roll').declare()
  await program.close()
})

it('meshmq user passwd lets a user without permissions change its own password', async () => {
  const token = (await mesh('user', 'add', 'plain', '--new-token', 'main')).stdout.trim()
  const own = { environment: { ...environment, MESHMQ_TOKEN: token, MESHMQ_NEW_PASSWORD: 'my own' } }
  expect(await runCli(['user', 'passwd', 'plain'], own)).toMatchObject({ code: 0, stderr: '' })
  await (await connect(environment.MESHMQ_SERVERS!, { user: 'plain', password: 'my own', logger: false })).close()
})

it('meshmq user prints a new access key once, lists its id, and revokes it', async () => {
  const printed = /^AWS_ACCESS_KEY_ID=(\w{20})\nAWS_SECRET_ACCESS_KEY=\S{40}\n$/
  const [, first] = printed.exec((await mesh('user', 'add', 'sqs', '--access-key', '--queues', 'a')).stdout)!
  const [, second] = printed.exec((await mesh('user', 'passwd', 'sqs', '--access-key')).stdout)!
  expect((await mesh('user', 'ls')).stdout).toMatch(
    new RegExp(`ACCESS KEYS[^]*\nsqs +no +- +${first} ${second} +queues=a`),
  )
  const drop = () => mesh('user', 'passwd', 'sqs', '--drop-access-key', first!)
  expect(await drop()).toMatchObject({ code: 0, stdout: '' })
  expect((await drop()).stderr).toContain("the user 'sqs' has no access key with this id")
  expect(JSON.parse((await mesh('user', 'ls', '--json')).stdout).at(-1).accessKeys).toEqual([second])
})

it('meshmq user warns of no lost connection when the change ends its own login', async () => {
  const open = closeAfterTest(await LoopbackMesh.start({}, 1))
  const run = (MESHMQ_TOKEN: string, ...args: string[]) =>
    runCli(['user', ...args], { environment: { MESHMQ_SERVERS: open.url('n1'), MESHMQ_TOKEN } })
  const first = await run('', 'add', 'ann', '--new-token', 'main', '--admin')
  expect(first).toMatchObject({ code: 0, stderr: '' })
  const renewed = await run(first.stdout.trim(), 'passwd', 'ann', '--new-token', 'next', '--drop-token', 'main')
  expect(renewed).toMatchObject({ code: 0, stderr: '' })
  await run(renewed.stdout.trim(), 'add', 'bob', '--new-token', 'main', '--admin')
  expect(await run(renewed.stdout.trim(), 'rm', 'ann', '--yes')).toMatchObject({ code: 0, stderr: '' })
})

it('meshmq user allows, explains and denies keys', async () => {
  await mesh('store', 'declare', 'carts')
  await mesh('store', 'set', 'carts', 'page', 'two hats')
  const token = (
    await mesh('user', 'add', 'page', '--new-token', 'main', '--read', '#key:carts/{{user}}')
  ).stdout.trim()
  const own = await runCli(['store', 'get', 'carts', 'page'], { environment: { ...environment, MESHMQ_TOKEN: token } })
  expect(own).toMatchObject({ code: 0, stdout: 'two hats\n' })
  const can = async (...more: string[]) => {
    const { code, stdout } = await mesh('user', 'can', 'page', 'read', 'carts', ...more)
    return `${code} ${stdout.trim()}`
  }
  expect([await can('--key', 'page'), await can('--key', 'bob'), await can()]).toEqual([
    "0 yes: the pattern '#key:carts/page' of 'read' matches the key 'page' of 'carts'",
    "1 no: the user 'page' lacks the right 'read' for the key 'bob' of 'carts'",
    "1 no: the user 'page' lacks the right 'read' for 'carts'; to ask about one of its keys, add --key",
  ])
  expect(await mesh('user', 'deny', 'page', '--read', 'carts')).toMatchObject({ code: 0, stderr: '' })
  expect(await can('--key', 'page')).toMatch('1 no')
  await mesh('user', 'allow', 'page', '--read', 'carts')
  expect((await mesh('user', 'deny', 'page', '--read', '#key:carts/bob')).stderr).toMatch('only key by key')
  expect([await can('--key', 'page'), await can('--key', 'bob'), await can()]).toEqual([
    "0 yes: the pattern 'carts' of 'read' matches the key 'page' of 'carts'",
    "1 no: the denied pattern '#key:carts/bob' of 'read' matches the key 'bob' of 'carts'",
    "1 no: the denied pattern '#key:carts/bob' of 'read' matches 'carts'",
  ])
  await mesh('user', 'rm', 'page', '--yes')
})

it('meshmq user can names the pattern that decides, also after a part of queues is denied', async () => {
  await mesh('user', 'add', 'reports', '--new-token', 'main', '--read', 'shop.#', '--queues', 'reports-*')
  await mesh('user', 'deny', 'reports', '--write', 'reports-final')
  const can = async (question: string) => {
    const { code, stdout } = await mesh('user', 'can', 'reports', ...question.split(' '))
    return `${code} ${stdout.trim()}`
  }
  expect([
    await can('read shop.orders'),
    await can('write reports-final'),
    await can('delete reports-a'),
    await can('admin'),
  ]).toEqual([
    "0 yes: the pattern 'shop.#' of 'read' matches 'shop.orders'",
    "1 no: the denied pattern 'reports-final' of 'write' matches 'reports-final'",
    "1 no: the user 'reports' lacks the right 'configure' for 'reports-a'",
    "1 no: the user 'reports' lacks the right 'admin', to change members and users",
  ])
  const client = await connect({ servers: environment.MESHMQ_SERVERS!, token: 'master', logger: false })
  await client.stream('shop.ledger').declare({ retention: 'forever' })
  await client.stream('shop.ledger').group('g').declare()
  await client.close()
  await mesh('user', 'deny', 'reports', '--read', 'shop.ledger')
  expect(await can('read shop.ledger.g')).toBe(
    "1 no: the user 'reports' lacks the right 'read' for 'shop.ledger', the stream of the group 'shop.ledger.g'",
  )
  await mesh('user', 'deny', 'reports', '--queues', 'shop.pay*')
  expect((await mesh('user', 'allow', 'reports', '--read', 'shop.payroll')).stderr).toContain(
    "allow --queues 'shop.pay*' first",
  )
  await mesh('user', 'rm', 'reports', '--yes')
})

it('meshmq user adds, lists and drops trust rules without asking for a password', async () => {
  const [first, second] = ['corp:groups=Domain Admins', 'certificate:uri=spiffe://acme.example/shop']
  const rulesOf = async () => JSON.parse((await mesh('user', 'ls', '--json')).stdout).at(-1).trust
  expect(await mesh('user', 'add', 'shop', '--trust', first, '--trust', second)).toMatchObject({ code: 0, stdout: '' })
  expect((await mesh('user', 'ls')).stdout).toMatch(new RegExp(`TRUSTS[^]*\nshop +no [ -]+${first}, ${second} `))
  expect((await mesh('user', 'passwd', 'shop', '--trust', 'corp:sub=a', '--drop-trust', first)).code).toBe(0)
  expect(lines.at(-1)!.fields).toMatchObject({ detail: `add trust rule 'corp:sub=a', drop trust rule '${first}'` })
  expect((await mesh('user', 'passwd', 'shop', '--drop-trust', first)).stderr).toContain(`no trust rule '${first}'`)
  expect((await mesh('user', 'passwd', 'shop', '--trust', 'corp:sub')).stderr).toContain('the form CLAIM=VALUE')
  expect((await mesh('user', 'passwd', 'shop', '--trust', second, '--drop-trust', second)).stderr).toContain('in both')
  expect(await rulesOf()).toEqual([second, 'corp:sub=a'])
  expect((await mesh('user', 'passwd', 'shop', '--drop-trust', second, '--drop-trust', 'corp:sub=a')).code).toBe(0)
  expect(await rulesOf()).toBeUndefined()
})

it('meshmq user warns of an unknown issuer or a wildcard, and refuses a first admin who has no other login', async () => {
  const provider = closeAfterTest(await IdentityProvider.start())
  const open = closeAfterTest(await LoopbackMesh.start({ issuers: provider.issuers }, 1))
  const run = (MESHMQ_TOKEN: string, ...args: string[]) =>
    runCli(['user', ...args], { environment: { MESHMQ_SERVERS: open.url('n1'), MESHMQ_TOKEN } })
  expect((await run('', 'add', 'ann', '--admin', '--trust', 'crop:sub=ann')).stderr).toContain('whose issuer the node')
  expect((await run('', 'add', 'ann', '--admin', '--trust', 'corp:sub=*')).stderr).toContain("has no '*'")
  expect(await run('', 'add', 'ann', '--admin', '--trust', 'corp:sub=ann')).toMatchObject({ code: 0, stderr: '' })
  const added = await run(await provider.token(), 'add', 'bob', '--trust', 'k8s:sub=a', '--trust', 'certificate:cn=a')
  expect(added).toMatchObject({ code: 0, stderr: expect.stringMatching(/issuer 'k8s'.*'issuers'.*\n.*'tls.clientCa'/) })
  const starred = await run(await provider.token(), 'passwd', 'bob', '--trust', 'corp:sub=repo:acme/*')
  expect(starred).toMatchObject({ code: 0, stderr: expect.stringContaining('no wildcards') })
})

it('A user keeps SCRAM with its own new password, unless it passes --no-scram', async () => {
  const { admin } = closeAfterTest(await connect(environment.MESHMQ_SERVERS!, { token: 'master', logger: false }))
  await admin.setUser('producer', { password: 'the first password', scram: true })
  const hasScramAfter = async (from: string, to: string, ...flags: string[]) => {
    const login = { MESHMQ_SERVERS: environment.MESHMQ_SERVERS!, MESHMQ_USER: 'producer', MESHMQ_PASSWORD: from }
    const changed = await runCli(['user', 'passwd', 'producer', ...flags], {
      environment: { ...login, MESHMQ_NEW_PASSWORD: to },
    })
    expect(changed).toMatchObject({ code: 0 })
    return (await admin.users()).find(({ user }) => user === 'producer')!.hasScram
  }
  expect(await hasScramAfter('the first password', 'the second password')).toBe(true)
  expect(await hasScramAfter('the second password', 'the third password', '--no-scram')).toBeFalsy()
})

it('--no-scram asks for a new password, also beside --new-token', async () => {
  const { admin } = closeAfterTest(await connect(environment.MESHMQ_SERVERS!, { token: 'master', logger: false }))
  await admin.setUser('both', { password: 'the first password', scram: true })
  const login = { MESHMQ_SERVERS: environment.MESHMQ_SERVERS!, MESHMQ_TOKEN: 'master' }
  await runCli(['user', 'passwd', 'both', '--new-token', 'ci', '--no-scram'], {
    environment: { ...login, MESHMQ_NEW_PASSWORD: 'the second password' },
  })
  const { tokens, hasScram = false } = (await admin.users()).find(({ user }) => user === 'both')!
  expect([tokens, hasScram]).toEqual([['ci'], false])
})
