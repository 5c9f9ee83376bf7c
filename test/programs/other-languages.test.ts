/**
 * Runs the programs of the guide's page on other languages against three nodes, and compares what they print with the
 * page. Only their ports are replaced. `node scripts/install-programs.js languages` installs their libraries.
 */
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { cpSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { z } from 'zod'
import { callTopic } from '../../client/index.ts'
import { runCli } from '../cli/run-cli.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { eventually } from '../support/eventually.ts'
import { readText } from '../tidy/sources.ts'

const cache = path.resolve(import.meta.dirname, '../../node_modules/.cache')
const page = readText('docs/guide/other-languages.md')
const blocks = [...page.matchAll(/^```(\w+)\n(.*?)^```$/gms)].map(([, language, text]) => ({ language, text: text! }))
const quote = callTopic('price.quote', {
  reply: z.object({ cents: z.number() }),
  errors: { NotOnMenu: z.object({ meal: z.string() }) },
})
const SLOW = { timeout: 300_000 }

let mesh: LoopbackMesh
let folder: string
let service: ChildProcess
let printed = ''

beforeAll(async () => {
  folder = mkdtempSync(path.join(os.tmpdir(), 'meshmq-languages-'))
  mesh = await LoopbackMesh.start({ amqp: { listen: '127.0.0.1:0' } })
  const declare = blockOf('sh').trim().split(' ').slice(2)
  expect(await runCli([...declare, '--server', mesh.url('n1')])).toMatchObject({ code: 0 })
  service = spawn(path.join(cache, 'python-clients/bin/python'), [save('service.py', 'python')])
  for (const output of [service.stdout!, service.stderr!]) output.on('data', (text) => (printed += text))
  await untilServing(1)
}, SLOW.timeout)

afterAll(async () => {
  service?.kill('SIGKILL')
  await mesh.close()
  rmSync(folder, { recursive: true })
})

const blockOf = (language: string) => blocks.find((block) => block.language === language)!.text
const outputOf = (language: string) => blocks[blocks.findIndex((block) => block.language === language) + 1]!.text

function withPorts(text: string): string {
  const amqpPorts = mesh.ids.map((id) => mesh.node(id).amqpPort)
  return text.replaceAll(/\b(7101|567[234])\b/g, (port) =>
    port === '7101' ? new URL(mesh.url('n2')).port : `${amqpPorts[Number(port) - 5672]}`,
  )
}

function save(name: string, language: string): string {
  writeFileSync(path.join(folder, name), withPorts(blockOf(language)))
  return path.join(folder, name)
}

async function run(program: string, ...args: string[]): Promise<string> {
  const env = { ...process.env, no_proxy: '127.0.0.1' }
  return (await promisify(execFile)(program, args, { cwd: folder, env })).stdout
}

function untilServing(times: number) {
  const isServing = () => {
    if (service.exitCode !== null) throw new Error(printed)
    return printed.split('serving').length > times
  }
  return eventually(isServing, { withinMs: 120_000, what: 'the service is ready' })
}

it("the service answers the SDK's requests, also wrong ones", async () => {
  const client = await mesh.client('n3')
  const failureOf = (body: unknown) => client.request(quote, body).catch((error) => error)
  expect((await client.request(quote, { meal: 'soup' })).body).toEqual({ cents: 450 })
  const refused = await failureOf({ meal: 'cake' })
  expect(quote.isError(refused, 'NotOnMenu') && refused.cause.data).toEqual({ meal: 'cake' })
  expect(await failureOf({})).toMatchObject({ code: 'Remote', message: expect.stringContaining('KeyError') })
})

it("the service works on the SDK's jobs, and publishes its event", async () => {
  const client = await mesh.client('n3')
  const events: unknown[] = []
  await client.subscribe('invoices.written', ({ body }) => void events.push(body))
  const invoices = client.queue('invoices')
  const resultOf = async (meals: string[]) =>
    invoices.result((await invoices.send({ meals })).id, { timeoutMs: 60_000 })
  await expect(resultOf(['cake'])).rejects.toThrow("KeyError('cake')")
  expect(await resultOf(['soup', 'soup'])).toEqual({ cents: 900 })
  await eventually(() => events.length > 0)
  expect(events).toEqual([{ cents: 900 }])
})

it.each([0, 1])('the commands with curl print what the page shows (%i)', async (i) => {
  const lines = blocks
    .filter(({ language }) => language === 'console')
    [i]!.text.trim()
    .split('\n')
  // A reply does not end with a line break.
  const script = lines.filter((line) => line.startsWith('$ ')).map((line) => `${withPorts(line.slice(2))}; echo`)
  const output = await run('bash', '-c', script.join('\n'))
  expect(output.split('\n').filter(Boolean)).toEqual(lines.filter((line) => !line.startsWith('$ ')))
})

it('the command with curl publishes', async () => {
  const client = await mesh.client('n3')
  const meals: unknown[] = []
  await client.subscribe('meals.ordered', ({ body }) => void meals.push(body))
  await run('bash', '-c', withPorts(/`(curl [^`]*\/publish\/[^`]*)`/.exec(page)![1]!))
  await eventually(() => meals.length > 0)
  expect(meals).toEqual([{ meal: 'soup' }])
})

it('the caller in Go prints what the page shows', SLOW, async () => {
  cpSync(path.join(import.meta.dirname, 'go'), folder, { recursive: true })
  expect(await run('go', 'run', save('main.go', 'go'))).toBe(outputOf('go'))
})

it("Spring's convertSendAndReceive prints what the page shows", SLOW, async () => {
  const jars = path.join(cache, 'spring-amqp-4.2.0/libs/*')
  expect(await run('java', '--class-path', jars, save('Caller.java', 'java'))).toBe(outputOf('java'))
})

it('the service moves to another node when its own stops', SLOW, async () => {
  await mesh.stopNode('n1')
  await untilServing(2)
  const client = await mesh.client('n3')
  expect((await client.request(quote, { meal: 'bread' }, { timeoutMs: 60_000 })).body).toEqual({ cents: 120 })
})
