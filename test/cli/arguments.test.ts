import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import type { AddressInfo } from 'node:net'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { limits } from '../../wire/limits.ts'
import { runCli } from './run-cli.ts'

let directory: string
beforeEach(() => {
  directory = mkdtempSync(path.join(tmpdir(), 'meshmq-cli-'))
})
afterEach(() => rmSync(directory, { recursive: true, force: true }))

describe('help', () => {
  it('lists every command', async () => {
    const { code, stdout } = await runCli(['--help'])
    expect(code).toBe(0)
    expect(stdout).toMatch(/^Streams:\n {2}stream /m)
    expect(stdout).not.toContain('Commands:')
    for (const command of ['dev', 'start', 'pub', 'sub', 'request', 'reply', 'queue', 'cluster', 'repair', 'cert']) {
      expect(stdout).toMatch(new RegExp(`^ {2}${command}\\b`, 'm'))
    }
  })

  it.each([['dev'], ['start'], ['pub'], ['sub'], ['request'], ['reply'], ['queue'], ['cluster'], ['repair'], ['cert']])(
    'of %s has examples',
    async (command) => {
      const { code, stdout, stderr } = await runCli([command, '--help'])
      expect([code, stderr]).toEqual([0, ''])
      expect(stdout).toMatch(new RegExp(`Examples:\n {2}\\$ .*meshmq ${command}`))
    },
  )

  it.each([
    ...['ls', 'info', 'declare', 'bind', 'unbind', 'receive', 'delete'].map((name) => ['queue', name]),
    ...['status', 'add', 'promote', 'remove', 'upgrade', 'transfer-leader'].map((name) => ['cluster', name]),
  ])('of %s %s has an example', async (group, name) => {
    const { code, stdout, stderr } = await runCli([group!, name!, '--help'])
    expect([code, stderr]).toEqual([0, ''])
    expect(stdout).toMatch(new RegExp(`Example:\n {2}\\$ meshmq ${group} ${name}\\b`))
  })

  it('is shown on standard error when the command is missing', async () => {
    const { code, stdout, stderr } = await runCli([])
    expect([code, stdout]).toEqual([2, ''])
    expect(stderr).toMatch(/^Usage: meshmq/)
  })
})

it('--version prints the version of the package', async () => {
  const { version } = JSON.parse(readFileSync(new URL('../../package.json', import.meta.url), 'utf8'))
  expect(await runCli(['--version'])).toEqual({ code: 0, stdout: `${version}\n`, stderr: '' })
})

describe('wrong arguments are reported on one line, with exit code 2', () => {
  it.each<[string, string[], RegExp]>([
    ['an unknown command', ['pubish'], /unknown command 'pubish' \(Did you mean publish\?\)/],
    ['an unknown command of a group', ['queue', 'lst'], /unknown command 'lst' \(Did you mean/],
    ['an unknown option', ['pub', 'a', 'b', '--cuont', '3'], /unknown option '--cuont' \(Did you mean --count\?\)/],
    [
      'a setting that is written as an option',
      ['queue', 'set', 'q', '--max-attempts', '3'],
      /unknown option '--max-attempts': settings of queues have no dashes, as in maxAttempts=VALUE/,
    ],
    ['a missing argument', ['pub'], /missing required argument 'topic'/],
    ['an argument too many', ['pub', 'a', 'b', 'c'], /too many arguments/],
    [
      'a wrong address, without its password',
      ['link', 'run', 'l', '--from', 'amqp://me:secret@127.0.0.1:1'],
      /argument 'amqp:\/\/127.0.0.1:1' is invalid/,
    ],
    [
      'an unknown option, without its password',
      ['link', 'ls', '--to=ws://me:secret@127.0.0.1:1'],
      /unknown option '--to=ws:\/\/127.0.0.1:1\/'/,
    ],
    ['a count of zero', ['pub', 'a', 'b', '--count', '0'], /--count <n>' argument '0' is invalid.*at least 1/],
    ['a prefetch beyond the limit', ['sub', 'a', '--prefetch', '10001'], /from 1 to 10000/],
    ['a header without a value', ['pub', 'a', 'b', '-H', 'tenant'], /must be key=value/],
    ['a delay with an unknown unit', ['pub', 'a', 'b', '--delay', '5x'], /must be a duration such as 500ms/],
    ['a wait beyond the limit', ['queue', 'receive', 'a', '--wait', '2d'], /must be at most 1d/],
    ['too many nodes', ['dev', '--nodes', '10'], /from 1 to 9/],
    ['a server that is no URL', ['queue', 'ls', '--server', 'localhost'], /'localhost' is not host:port, or a ws:/],
    [
      'the same for a change of the members',
      ['cluster', 'remove', 'n1', '-s', 'localhost:99999'],
      /'localhost:99999' is not host:port/,
    ],
    ['a cluster without URLs', ['start', '--cluster', 'n1,n2'], /must be a list such as/],
    [
      'an unknown log level',
      ['start', '--log-level', 'loud'],
      /'loud' is invalid. Allowed choices are debug, info, warn/,
    ],
    [
      'an unknown log level for the nodes of dev',
      ['dev', '--log-level', 'loud'],
      /'loud' is invalid. Allowed choices are debug, info/,
    ],
    ['a body that is no JSON', ['pub', 'a', '{id:1}', '--json-body'], /the body is not valid JSON/],
    ['standard input that is no JSON', ['pub', 'a', '-', '--json-body'], /standard input is not valid JSON/],
    ['a body and a file', ['pub', 'a', 'b', '--file', 'c'], /either 'b' or --file/],
    ['bytes that are JSON', ['pub', 'a', '-', '--bytes', '-j'], /either --bytes or --json-body/],
    ['an argument as bytes', ['pub', 'a', 'b', '--bytes'], /--bytes is for standard input/],
    ['lines of an argument', ['pub', 'a', 'b', '--lines'], /--lines takes the bodies from standard input/],
    ['lines with a count', ['pub', 'a', '--lines', '-n', '2'], /'-l, --lines' cannot be used with option '-n, --count/],
    ['a time that is none', ['pub', 'a', 'b', '--at', 'noon'], /It must be a date, or a date and a time/],
    [
      'a time with a delay',
      ['pub', 'a', 'b', '--at', '2027-01-31', '--delay', '5'],
      /'--at <time>' cannot be used with/,
    ],
    ['JSON without a body', ['pub', 'a', '-j'], /--json-body needs a body/],
    ['an invalid origin', ['dev', '--origin', 'app.test'], /'app.test' is not an origin/],
    ['a reply without an answer', ['reply', 'a'], /reply takes either/],
    ['a reply with two answers', ['reply', 'a', 'b', '--echo'], /reply takes either/],
    [
      'a start without needed options',
      ['start', '--id', 'n1'],
      /start needs --listen, --data, --cluster or --join, or a --config/,
    ],
  ])('%s', async (_, args, message) => {
    const { code, stdout, stderr } = await runCli(args, { input: 'nope' })
    expect([code, stdout]).toEqual([2, ''])
    expect(stderr).toMatch(/^meshmq: Validation: [^\n]+\n$/)
    expect(stderr).toMatch(message)
  })
})

describe('the environment', () => {
  it.each([
    [
      'a server that is no URL',
      { MESHMQ_SERVERS: 'ws://127.0.0.1:1\nlocalhost:2' },
      /MESHMQ_SERVERS is wrong: 'localhost:2'/,
    ],
    ['a token of two lines', { MESHMQ_TOKEN: 'one\ntwo' }, /MESHMQ_TOKEN holds a line feed/],
  ])('with %s is refused on one line with exit code 2', async (_, environment, message) => {
    const { code, stdout, stderr } = await runCli(['queue', 'ls'], { environment })
    expect([code, stdout]).toEqual([2, ''])
    expect(stderr).toMatch(/^meshmq: Validation: [^\n]+\n$/)
    expect(stderr).toMatch(message)
  })
})

describe('failures are reported on one line, with exit code 1', () => {
  it.each<[string, string[], string, RegExp]>([
    [
      'too much standard input',
      ['pub', 'a', '-'],
      'x'.repeat(limits.messageBytesMax + 1),
      /PayloadTooLarge: standard input/,
    ],
    ['a missing configuration file', ['start', '--config', '/nowhere.json'], '', /^meshmq: ENOENT: no such file/],
  ])('%s', async (_, args, input, message) => {
    const { code, stdout, stderr } = await runCli(args, { input })
    expect([code, stdout]).toEqual([1, ''])
    expect(stderr).toMatch(/^meshmq: [^\n]+\n$/)
    expect(stderr).toMatch(message)
  })

  it.each([
    ['that is no JSON', '{', /config\.json is not valid JSON/],
    ['that is no object', '[]', /config\.json must hold a JSON object/],
  ])('a configuration %s', async (_, content, message) => {
    const file = path.join(directory, 'config.json')
    writeFileSync(file, content)
    const { code, stderr } = await runCli(['start', '--config', file])
    expect(code).toBe(2)
    expect(stderr).toMatch(message)
  })

  it('dev on a port in use', async () => {
    const blocker = createServer().listen(0, '127.0.0.1')
    await new Promise((resolve) => blocker.once('listening', resolve))
    const { port } = blocker.address() as AddressInfo
    const { code, stdout, stderr } = await runCli(['dev', '--nodes', '1', '--port', String(port), '--data', directory])
    await new Promise((resolve) => blocker.close(resolve))
    expect([code, stdout]).toEqual([1, ''])
    expect(stderr).toBe(`meshmq: Precondition: port ${port} is in use: choose others with --port\n`)
  })

  it('dev on the data of a cluster of another size', async () => {
    for (const id of ['n1', 'n2', 'n3']) mkdirSync(path.join(directory, id))
    const { code, stderr } = await runCli(['dev', '--nodes', '5', '--data', directory])
    expect(code).toBe(1)
    expect(stderr).toMatch(/^meshmq: Precondition: .* holds a cluster of 3 nodes: use --nodes 3 or another --data\n$/)
  })
})
