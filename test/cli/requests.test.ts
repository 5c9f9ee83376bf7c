/** Tests `request` with streams and with all responders, `responders` and `services`. */
import { once } from 'node:events'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { CliProcess, runCli } from './run-cli.ts'

const TOKEN = 'the-long-token-of-root'
let mesh: LoopbackMesh

beforeAll(async () => {
  mesh = await LoopbackMesh.start({ tokens: [TOKEN] }, 1)
})
afterAll(() => mesh.close())

const environmentOf = (token = TOKEN) => ({ MESHMQ_SERVERS: mesh.url('n1'), MESHMQ_TOKEN: token })
const cli = (line: string, options: Parameters<typeof runCli>[1] = {}) =>
  runCli(line.split(' '), { environment: environmentOf(), ...options })
const service = (name = '') => mesh.client('n1', { token: TOKEN, name, logger: false })
const jsonLines = (text: string) =>
  text
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line))
const soldOut = () => Object.assign(new Error('sold out'), { code: 'OUT_OF_STOCK', data: { left: 0 } })
const cause = { name: 'Error', message: 'sold out', code: 'OUT_OF_STOCK', data: { left: 0 } }

it("a failed request shows the error's code and data", async () => {
  await (await service()).respond('stock', () => Promise.reject(soldOut()))
  const stderr = `meshmq: Remote: request to 'stock': sold out (code "OUT_OF_STOCK", data {"left":0})\n`
  expect(await cli('request stock')).toEqual({ code: 1, stdout: '', stderr })
  const { code, stdout } = await cli('request stock --json')
  expect([code, JSON.parse(stdout)]).toMatchObject([1, { error: { code: 'Remote', cause } }])
})

it('--stream prints each chunk, and fails after the chunks of a stream that breaks off', async () => {
  await (await service()).respond<string>('words', async function* ({ body }) {
    if (body !== 'none') yield* ['one', { n: 2 }]
    if (body === 'fail') throw soldOut()
  })
  expect(await cli('request words --stream')).toEqual({ code: 0, stdout: 'one\n{"n":2}\n', stderr: '' })
  expect(await cli('request words none --stream')).toEqual({ code: 0, stdout: '', stderr: '' })
  expect((await cli('request words --stream --raw')).stdout).toBe('one{"n":2}')
  const { code, stdout, stderr } = await cli('request words fail --stream --json')
  expect([code, ...jsonLines(stdout)]).toMatchObject([1, { body: 'one' }, { body: { n: 2 } }, { error: { cause } }])
  expect(stderr).toContain('OUT_OF_STOCK')
})

it.each([[[]], [['--stream']], [['--all']]])('Ctrl-C cancels a request %j at its responder', async (flags) => {
  let signal: AbortSignal | undefined
  await (await service()).respond('slow', (request) => {
    signal = request.signal
    return once(signal, 'abort').then(() => 0)
  })
  const asking = new CliProcess(['request', 'slow', '--timeout', '1h', ...flags], environmentOf())
  await eventually(() => signal !== undefined)
  asking.child.kill('SIGINT')
  expect([await asking.ended(), asking.child.signalCode]).toEqual([{ code: null, stdout: '', stderr: '' }, 'SIGINT'])
  await eventually(() => signal!.aborted)
  expect(signal!.reason.code).toBe('Aborted')
})

it('an endless stream ends when its reader closes the pipe', async () => {
  let hasEnded = false
  await (await service()).respond('endless', async function* () {
    try {
      for (;;) yield 'more'
    } finally {
      hasEnded = true
    }
  })
  const reading = new CliProcess(['request', 'endless', '--stream'], environmentOf())
  await reading.printed(/more/)
  reading.child.stdout!.destroy()
  expect(await reading.ended()).toMatchObject({ code: 0, stderr: '' })
  await eventually(() => hasEnded)
})

it('--all has a row for each responder, and fails unless all of them answer', async () => {
  expect(await cli('request size --all')).toMatchObject({ code: 1, stderr: expect.stringContaining('NoResponders') })
  await (await service('good')).respond('size', () => 'two\nlines')
  expect(await cli('request size --all')).toEqual({
    code: 0,
    stdout: expect.stringMatching(/^CLIENT +NODE +SESSION +STATUS +REPLY\ngood +n1 +\d+ +answered +two\\nlines\n$/),
    stderr: '',
  })
  await (await service('bad')).respond('size', () => Promise.reject(soldOut()))
  expect(await cli('request size --all')).toEqual({
    code: 1,
    stdout: expect.stringMatching(/\nbad +n1 +\d+ +Remote .*OUT_OF_STOCK.*"left":0/),
    stderr: "meshmq: Remote: request to 'size': 1 of 2 responders failed\n",
  })
  expect(jsonLines((await cli('request size --all --json')).stdout)).toMatchObject([
    { responder: { client: 'good', node: 'n1' }, body: 'two\nlines' },
    { responder: { client: 'bad' }, error: { code: 'Remote', cause } },
  ])
  for (const flag of ['--stream', '--raw']) expect((await cli(`request size --all ${flag}`)).code).toBe(2)
})

it("a responder's text cannot control the terminal", async () => {
  const text = 'a\u001b[2J\u009b\u202Eb'
  await (await service('b\u202Ead')).respond('odd', async function* () {
    yield text
    throw Object.assign(new Error(text), { code: text, data: text })
  })
  await (await service()).respond('odd.reply', () => text)
  const NODE_OPTIONS = '--import=data:text/javascript,process.stdout.isTTY=process.stderr.isTTY=true'
  for (const line of ['request odd --stream', 'request odd.reply --all', 'responders odd', 'services --instances']) {
    const { stdout, stderr } = await cli(line, { environment: { ...environmentOf(), NODE_OPTIONS } })
    expect(stdout, line).toContain('\\u202e')
    expect(stdout + stderr, line).not.toMatch(/(?!\n)[\p{Cc}\u202E]/u)
  }
})

it('a user without observe sees who is alive, and gets topics completed', async () => {
  const client = await service('pricing')
  for (const topic of ['price.quote', 'price.*', 'price.$HOME', 'other']) await client.respond(topic, () => 1)
  const token = 'the-long-token-of-ann'
  await client.admin.setUser('ann', { tokens: { main: token }, rights: { publish: ['price.#'] } })
  const asAnn = (line: string) => cli(line, { environment: environmentOf(token) })
  expect((await asAnn('responders price.#')).stdout).toMatch(/\npricing +n1 +\d+ +price.quote price.\* price.\$HOME\n$/)
  expect(JSON.parse((await asAnn('responders price.x --json')).stdout)).toMatchObject([{ topics: ['price.*'] }])
  expect(await asAnn('responders price.a.b')).toEqual({ code: 0, stdout: 'no responders\n', stderr: '' })
  expect(await asAnn('services')).toMatchObject({
    code: 1,
    stderr: expect.stringMatching(/Forbidden.*meshmq responders/),
  })
  expect((await asAnn('completion words -- request price.')).stdout).toBe('price.quote\t\n')
})

it('services lists more than a page, sorts and searches, and says what it does not know', async () => {
  const three = closeAfterTest(await LoopbackMesh.start())
  const run = (line: string) => cli(line, { environment: { MESHMQ_SERVERS: three.url('n1') } })
  expect(await run('services')).toEqual({ code: 0, stdout: 'no services\n', stderr: '' })
  const client = await three.client('n1', { name: 'shop', logger: false })
  await Promise.all(Array.from({ length: 501 }, (_, i) => client.respond(`idle.${i}`, () => 1)))
  await client.respond('price', ({ body }) => body || Promise.reject(new Error('no')))
  for (const body of [1, 1, 0]) await client.request('price', body).catch(() => {})
  await client.request('nobody', 0).catch(() => {})
  const { stdout, stderr } = await run('services --sort errors')
  expect(stdout).toMatch(
    /^PATTERN.*\nprice +1 +[\d.]+ +0 +[\d.]+ms +[\d.]+ms +1 failed +0 +no\nidle.0 +1 +0 +0 +- +- +0 +0 +-\n/,
  )
  expect(stdout.trim().split('\n')).toHaveLength(503)
  expect(stderr).toBe(
    'meshmq: requests without a responder in about the last minute: 1\n' +
      "meshmq: nobody responds to 'nobody': 1 request\n",
  )
  await three.stopNode('n3')
  expect(await run('services --search PRI --instances --sort in-flight')).toEqual({
    code: 0,
    stdout: expect.stringMatching(/^PATTERN.*\nprice +shop +- +n1 +\d+ .* 1 failed +0 +127\.0\.0\.1:\d+ +no\n$/),
    stderr: expect.stringContaining('incomplete: requests of the clients of n3 are missing'),
  })
  const json = await run('services --search price --json')
  expect([json.stderr, JSON.parse(json.stdout)]).toMatchObject([
    '',
    { total: 1, incomplete: ['n3'], services: [{ answered: 2, instances: [{ client: 'shop' }] }] },
  ])
})
