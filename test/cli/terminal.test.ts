/** Tests the values that people type, and the output that only a terminal gets. */
import { rmSync } from 'node:fs'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { type Client, connect } from '../../client/index.ts'
import { terminalTable } from '../../node/cli/io/terminal-table.ts'
import { freePorts, realDiskFolder } from '../support/place.ts'
import { CliProcess, runCli } from './run-cli.ts'

let data: string
let dev: CliProcess
let address: string
let client: Client

const mesh = (...args: string[]) => runCli([...args, '-s', address])
const onTerminal = (...args: string[]) => runCli([...args, '-s', address], { terminal: 'stdout' })

beforeAll(async () => {
  data = realDiskFolder()
  const [port] = await freePorts(1)
  address = `127.0.0.1:${port}`
  dev = new CliProcess(['dev', '--nodes', '1', '--port', String(port), '--data', data])
  await dev.printed(/Ctrl-C stops it\./)
  client = await connect(`ws://${address}`, { name: 'worker\x1b[2J' })
})

afterAll(async () => {
  await client.close()
  dev.child.kill('SIGTERM')
  await dev.ended()
  rmSync(data, { recursive: true, force: true })
})

it('takes durations in settings and flags', async () => {
  const settings = ['ttlMs=1d', 'visibilityTimeoutMs=500', 'retry=1s,2,1h', 'rate={"count":9,"perMs":"1m"}']
  expect(await mesh('queue', 'declare', 'slow', ...settings, 'amqp={"xMs":"1s"}')).toMatchObject({ code: 0 })
  expect(await client.queue('slow').stats({ consistent: true })).toMatchObject({
    ttlMs: 86_400_000,
    visibilityTimeoutMs: 500,
    retry: { initialMs: 1_000, factor: 2, maxMs: 3_600_000 },
    rate: { count: 9, perMs: 60_000 },
    amqp: { xMs: '1s' },
  })
  const { lastId } = JSON.parse((await mesh('queue', 'send', 'slow', 'a', '--delay', '2h', '--json')).stdout)
  const { timestamp, copies } = await client.find(lastId)
  expect(Math.round((Number(copies[0]!.until) - Number(timestamp)) / 3_600_000)).toBe(2)
  expect((await mesh('check', 'lag', 'slow', '-w', '5m', '-c', '600')).stdout).toContain('age=0s;300;600')
})

it.each([
  [[], {}, 'ws'],
  [['--tls-servername', 'mq'], {}, 'wss'],
  [[], { MESHMQ_TLS_CA: 'ca.pem' }, 'wss'],
])('saves host:port with %j and %j as %s', async (flags, environment, scheme) => {
  await runCli(['context', 'save', 'short', '-s', address, ...flags], { environment })
  const { stdout } = await runCli(['context', 'show', 'short', '--json'])
  expect(JSON.parse(stdout).servers).toEqual([`${scheme}://${address}`])
})

it('shows ids and headers, and escapes control characters, only on a terminal', async () => {
  const body = 'a\nb\x1b[2J\x9b'
  await client.queue('mail').declare()
  const sent = await mesh('queue', 'send', 'mail', body, '-H', 'X-Id: 3', '-H', 'bell=\x07\n', '--key', 'jo', '--json')
  expect((await onTerminal('queue', 'peek', 'mail')).stdout.split('\n')).toEqual([
    'mail "a\\nb\\u001b[2J\\u009b"',
    `  id ${JSON.parse(sent.stdout).lastId}, key jo`,
    '  X-Id: 3',
    '  bell: \\u0007\\n',
    '',
  ])
  expect((await mesh('queue', 'peek', 'mail')).stdout).toBe(`mail ${body}\n`)
  expect((await onTerminal('queue', 'peek', 'mail', '--raw')).stdout).toBe(body)
  const { stdout } = await onTerminal('queue', 'peek', 'mail', '--json')
  expect(stdout).not.toContain('\x9b')
  expect(JSON.parse(stdout).body).toBe(body)
})

it('lists queues by a pattern, and shortens long names only on a terminal', async () => {
  const long = `tenant-${'x'.repeat(150)}.jobs`
  for (const name of ['tenant-a', long, 'other']) await client.queue(name).declare()
  const namesIn = (text: string) => text.split('\n').map((line) => line.split(' ')[0])
  expect(namesIn((await mesh('queue', 'ls', 'tenant-*')).stdout)).toEqual(['QUEUE', 'tenant-a', long, ''])
  const { stdout } = await onTerminal('queue', 'ls', 'tenant-*')
  expect(namesIn(stdout)).toEqual(['QUEUE', 'tenant-a', 'tenant-xxxxx…xxxxxx.jobs', ''])
  expect(stdout.split('\n')[0]).toHaveLength(80)
  expect((await mesh('queue', 'ls', 'none-*', '--json')).stdout).toBe('[]\n')
})

it('lists connections', async () => {
  await client.respond('price', () => 1)
  const { stdout } = await onTerminal('connections', '--search', 'worker')
  expect(stdout).toMatch(
    /^CLIENT +USER +NODE +CONSUMERS +RESPONDERS +IN-FLIGHT +SESSION +PROTOCOL +ADDRESS +AGE\nworker\\u001b\[2J +- +n1 +0 +1 +0 +\d+ +sdk +127\.0\.0\.1:\d+ +\w+\n$/,
  )
  const all: { client: string }[] = JSON.parse((await mesh('connections', '--json')).stdout)
  expect(all.map((each) => each.client)).toEqual(['meshmq-cli', 'worker\x1b[2J'])
})

describe('a table on a terminal', () => {
  it('aligns wide characters', () => {
    const rows = [
      ['注文注文注文注文注文', 1],
      ['e\u0301', 2],
    ]
    expect(terminalTable(['NAME', 'N'], rows, 16).lines).toEqual([
      'NAME           N',
      '注文注…文注文  1',
      'e\u0301              2',
    ])
  })

  it('gives a composed emoji two columns, and never cuts one apart', () => {
    const [family, heart, flag] = ['👨\u200d👩\u200d👧', '❤\ufe0f', '🇩🇪']
    const rows = [family, heart, '👍🏽', flag.repeat(9)].map((name, i) => [name, i])
    expect(terminalTable(['NAME', 'N'], rows, 15).lines).toEqual([
      'NAME          N',
      `${family}            0`,
      `${heart}            1`,
      '👍🏽            2',
      `${flag.repeat(3)}…${flag.repeat(2)}   3`,
    ])
  })

  it('shortens a cell of a million wide characters', () => {
    const rows = [[`始${'注'.repeat(1_000_000)}終`, 1]]
    expect(terminalTable(['NAME', 'N'], rows, 16).lines[1]).toBe('始注注…注注終  1')
  })

  it('shortens neither ids nor the last column', () => {
    const [id, name, error] = ['i', 'n', 'e'].map((letter) => letter.repeat(30))
    expect(terminalTable(['ID', 'NAME', 'ERROR'], [[id!, name!, error!]], 40, ['ID']).lines[1]).toBe(
      `${id}  nnnnnn…nnnnn  ${error}`,
    )
  })
})
