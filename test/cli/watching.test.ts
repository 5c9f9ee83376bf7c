/** Tests `top`, `check`, `context` and `completion` against a cluster of one node. */
import { execFile } from 'node:child_process'
import { chmodSync, mkdirSync, mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { type Client, connect } from '../../client/index.ts'
import { type MeshNode, startNode } from '../../node/index.ts'
import { eventually } from '../support/eventually.ts'
import { freePorts, realDiskFolder } from '../support/place.ts'
import { CliProcess, program, runCli } from './run-cli.ts'

const TOKEN = 'only-for-the-shop'
let folder: string
let data: string
let node: MeshNode
let server: string
let client: Client

/** Runs a command in a home of its own, with saved contexts. */
function mesh(...args: string[]) {
  return runCli(args, { environment: { XDG_CONFIG_HOME: folder } })
}

beforeAll(async () => {
  folder = mkdtempSync(path.join(tmpdir(), 'meshmq-watching-'))
  data = realDiskFolder()
  const [port] = await freePorts(1)
  server = `ws://127.0.0.1:${port}`
  const place = { id: 'n1', listen: `127.0.0.1:${port}`, dataDir: data, cluster: { n1: server } }
  node = await startNode({ ...place, thread: false, tokens: [TOKEN], logger: false })
  await node.ready()
  client = await connect(server, { token: TOKEN })
  for (const queue of ['mails', 'jobs']) await client.queue(queue).declare()
  await client.queue('jobs').send('first')
  writeFileSync(path.join(folder, 'token'), `${TOKEN}\n`)
  const saving = ['--server', server, '--token-file', path.join(folder, 'token'), '--use']
  expect(await mesh('context', 'save', 'shop', ...saving)).toEqual({ code: 0, stdout: '', stderr: '' })
})

afterAll(async () => {
  await client.close()
  await node.stop()
  rmSync(data, { recursive: true, force: true })
  rmSync(folder, { recursive: true, force: true })
})

describe('meshmq context', () => {
  it('lists, shows and chooses saved clusters, in a file for their owner alone', async () => {
    expect(statSync(path.join(folder, 'meshmq/contexts.json')).mode & 0o777).toBe(0o600)
    await mesh('context', 'save', 'secret', '--server', 'ws://127.0.0.1:1', '--token', 'hidden')
    expect((await mesh('context', 'ls')).stdout).toMatch(/^shop +yes +ws.*\nsecret +ws/m)
    expect((await mesh('context', 'show', 'secret')).stdout).not.toContain('hidden')
    expect(JSON.parse((await mesh('context', 'show', '--json')).stdout)).toEqual({
      name: 'shop',
      servers: [server],
      tokenFile: path.join(folder, 'token'),
    })
    expect((await mesh('context', 'rm', 'secret')).code).toBe(0)
    expect(await mesh('context', 'use', 'secret')).toMatchObject({
      code: 1,
      stderr: "meshmq: NotFound: there is no context 'secret': there are shop\n",
    })
  })

  it('gives other servers, which a flag or variable names, no token', async () => {
    expect((await mesh('queue', 'ls')).stdout).toContain('mails')
    const named = await mesh('queue', 'ls', '--server', server)
    expect([named.code, named.stderr]).toEqual([1, expect.stringContaining('Unauthorized')])
    const environment = { XDG_CONFIG_HOME: folder, MESHMQ_SERVERS: server }
    expect((await runCli(['queue', 'ls'], { environment })).code).toBe(1)
    expect((await runCli(['context', 'use', 'shop'], { environment })).stderr).toContain('MESHMQ_SERVERS is set')
    expect((await runCli(['queue', 'ls', '--context', 'shop'], { environment })).code).toBe(0)
    expect((await mesh('queue', 'ls', '--token', 'wrong')).stderr).toContain('Unauthorized')
  })
})

it('commands log in as a user, over WebSockets and HTTP, also from a saved cluster', async () => {
  await client.admin.setUser('anna', { password: 'seven words', rights: { observe: true } })
  const file = path.join(folder, 'password')
  writeFileSync(file, 'seven words\n')
  const login = ['--server', server, '--user', 'anna', '--password-file', file]
  expect((await mesh('queue', 'ls', ...login)).stdout).toContain('mails')
  await mesh('context', 'save', 'annas', ...login)
  expect((await mesh('cluster', 'status', '--context', 'annas')).stdout).toContain('leader n1')
  expect(await mesh('queue', 'ls', '--server', server, '--user', 'anna')).toMatchObject({
    code: 2,
    stderr: expect.stringContaining('--password-file'),
  })
})

it('meshmq top shows the longest queues first, and sorts by --sort', async () => {
  expect((await mesh('top', '--once')).stdout).toMatch(
    /3 queues, by ready: .*\n\nQUEUE +READY .* OLDEST\njobs +1 +0 +0 +0 .*\d+s\n/,
  )
  const { stdout } = await mesh('top', '--once', '--json', '--sort', 'name', '--search', 'm', '--limit', '1')
  expect(JSON.parse(stdout)).toMatchObject({ total: 2, queues: [{ queue: 'mails', ready: 0 }] })
  const live = new CliProcess(['top', '--json', '--every', '1'], { XDG_CONFIG_HOME: folder })
  await live.printed(/\n.*\n/)
  live.child.kill('SIGINT')
  expect((await live.ended()).code).toBe(0)
})

describe('meshmq check', () => {
  it.each<[string, number, RegExp]>([
    ['health', 0, /^OK: n1 leads/],
    ['quorum', 0, /^OK: 1 of 1 voter runs/],
    ['quorum --spare 1', 1, /^WARNING: /],
    ['queue jobs', 0, /^OK: 1 message waits in 'jobs'.* \| ready=1;10000;100000 consumers=0\n$/],
    ['queue jobs --warning 1', 1, /^WARNING: /],
    ['queue jobs --warning 1 --critical 1', 2, /^CRITICAL: /],
    ['queue jobs --consumers 1', 2, /^CRITICAL: .* 0 consumers/],
    ['queue nowhere', 3, /^UNKNOWN: NotFound: there is no queue 'nowhere'; .* use --missing-ok\n$/],
    ['queue nowhere --missing-ok -w 5', 0, /^OK: there is no queue 'nowhere' \| ready=0;5;100000\n$/],
    ['queue nowhere..at.all --missing-ok', 3, /^UNKNOWN: Validation/],
    ['lag mails --critical 0', 0, /^OK: no message waits in 'mails'/],
    ['lag nowhere', 3, /^UNKNOWN: .* use --missing-ok\n$/],
    ['lag nowhere --missing-ok', 0, /^OK: .* \| age=0s;1800;3600\n$/],
  ])('%s ends with %i', async (check, code, line) => {
    const { stdout, ...ended } = await mesh('check', ...check.split(' '))
    expect([ended, stdout]).toEqual([{ code, stderr: '' }, expect.stringMatching(line)])
  })

  it('finds the message that has waited for longest, in any queue', async () => {
    await eventually(async () => {
      const { code, stdout } = await mesh('check', 'lag', '--warning', '1', '--critical', '3600')
      expect([code, stdout]).toEqual([
        1,
        expect.stringMatching(/^WARNING: a message has waited in 'jobs' for \d+ s \|/),
      ])
      return true
    })
  })

  it('is critical if no node answers, and unknown if it was called wrongly', async () => {
    expect(await mesh('check', 'health', '--server', 'ws://127.0.0.1:1')).toMatchObject({
      code: 2,
      stdout: expect.stringContaining('CRITICAL'),
    })
    expect(await mesh('check', 'queue', 'jobs', '--warning', 'many')).toMatchObject({ code: 3, stdout: '' })
  })
})

describe('meshmq completion', () => {
  /** The words that may follow. The last argument is the word that is being typed. */
  const words = async (...typed: string[]) => {
    const { stdout } = await mesh('completion', 'words', '--', ...typed)
    return stdout.split('\n').flatMap((line) => line.split('\t')[0] || [])
  }
  /** The completion offers no names if the cluster answers slowly, so it is repeated until it offers some. */
  const queueNames = (...typed: string[]) =>
    eventually(async () => {
      const names = await words(...typed)
      return names.length > 0 && names
    })

  it('knows commands, options, choices and queues', async () => {
    expect(await words('que')).toEqual(['queue'])
    expect(await words('queue', 'pu')).toEqual(['purge'])
    expect(await words('queue', 'move', '--ma')).toEqual(['--max'])
    expect(await words('top', '--once', '--sort', 'a')).toEqual(['age'])
    expect(await queueNames('queue', 'info', '')).toEqual(['jobs', 'mails', 'meshmq.dead-letters'])
    expect(await queueNames('queue', 'move', 'jobs', 'ma')).toEqual(['mails'])
    expect(await queueNames('sub', '#', '--queue', 'jo')).toEqual(['jobs'])
    expect(await words('pub', '--file', '')).toEqual([])
  })

  it('works in bash', async () => {
    const commands = path.join(folder, 'bin')
    mkdirSync(commands)
    writeFileSync(path.join(commands, 'meshmq'), `#!/bin/sh\nexec '${process.execPath}' '${program}' "$@"\n`)
    chmodSync(path.join(commands, 'meshmq'), 0o755)
    const script = `eval "$(meshmq completion bash)"; COMP_WORDS=(meshmq queue info j); COMP_CWORD=3; _meshmq; echo "\${COMPREPLY[@]}"`
    const env = { ...process.env, PATH: `${commands}:${process.env.PATH}`, XDG_CONFIG_HOME: folder }
    // The completion gives up on a cluster that answers slowly.
    await eventually(async () => (await promisify(execFile)('bash', ['-c', script], { env })).stdout === 'jobs\n')
  })
})
