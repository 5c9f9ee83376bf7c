// @isolated
import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import path from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import type { Event } from '../../jepsen-lite/history.ts'
import { CliProcess, program } from '../cli/run-cli.ts'
import { eventually } from '../support/eventually.ts'
import { isAlive } from './application/is-alive.ts'

const root = path.resolve(import.meta.dirname, '../..')
let results = ''

beforeAll(() => {
  // Not in the system's folder for temporary files, which may be in memory: jepsen-lite refuses that.
  mkdirSync(path.join(root, 'data'), { recursive: true })
  results = mkdtempSync(path.join(root, 'data', 'jepsen-test-'))
})

afterAll(() => rmSync(results, { recursive: true, force: true }))

/** `meshmq chaos` from the sources. The bundle has no fault-injection suite, but runs the nodes. */
function start(name: string, ...args: string[]) {
  const place = path.join(results, name)
  const main = path.join(root, 'node/cli/main.ts')
  const bin = args.includes('--embedded') ? [] : ['--bin', program]
  const run = new CliProcess(['chaos', '--results', place, ...bin, ...args], {}, main)
  return { run, place }
}

async function chaos(name: string, ...args: string[]) {
  const { run, place } = start(name, ...args)
  const { code, stdout, stderr } = await run.ended()
  const folder = existsSync(place) ? path.join(place, readdirSync(place)[0]!) : undefined
  return { code, output: stdout + stderr, folder }
}

/** Process ids of the nodes of a run. */
function processesIn(folder: string): number[] {
  return execFileSync('ps', ['-eo', 'pid,args'], { encoding: 'utf8' })
    .split('\n')
    .filter((command) => command.includes(folder))
    .map((line) => Number.parseInt(line, 10))
}

describe('a whole run', { timeout: 120_000 }, () => {
  it('of real processes, some of them killed, is valid and leaves its history', async () => {
    const flags = ['--nemesis', 'kill', '--seconds', '10', '--seed', '3', '--sizes', 'mixed']
    const { code, output, folder } = await chaos('kill', ...flags)
    expect({ code, output }).toMatchObject({ code: 0, output: expect.stringContaining('VALID') })
    expect(output).toMatch(/\d+ s left, \d+ operations/)
    const { valid, bite, counts, evidence } = JSON.parse(readFileSync(path.join(folder!, 'results.json'), 'utf8'))
    expect({ valid, kills: bite[0].done.kills > 0, counted: evidence.kills > 0 }).toEqual({
      valid: true,
      kills: true,
      counted: true,
    })
    expect(counts.largeBodies).toBeGreaterThan(0)
    const lines = readFileSync(path.join(folder!, 'history.jsonl'), 'utf8').trimEnd().split('\n')
    const history = lines.map((line) => JSON.parse(line) as Event)
    expect(history.map(({ index }) => index)).toEqual(history.map((_, i) => i))
    expect(history.filter(({ process, f }) => process === 'nemesis' && f === 'kill').length).toBeGreaterThan(1)
    const acknowledged = history.filter(({ type, f }) => type === 'ok' && f === 'publish').length
    expect(acknowledged).toBeGreaterThan(80)
    expect(existsSync(path.join(folder!, 'report.html'))).toBe(true)
    expect(existsSync(path.join(folder!, 'data'))).toBe(false)
  })

  it('with almost no operations is unknown', async () => {
    const { code, output } = await chaos('idle', '--nemesis', 'none', '--seconds', '2', '--rate', '1', '--seed', '1')
    expect(code).toBe(2)
    expect(output).toContain('UNKNOWN')
    expect(output).toMatch(/only \d+ of at least \d+ publish succeeded/)
  })

  it('that is interrupted is still healed, drained and checked, and is unknown', async () => {
    const { run } = start('interrupted', '--nemesis', 'pause', '--seconds', '600', '--seed', '1')
    await run.printed(/ [1-9]\d* operations/)
    run.child.kill('SIGINT')
    const { code, stdout } = await run.ended()
    expect(code).toBe(2)
    expect(stdout).toContain('the run was ended early')
    expect(stdout).toMatch(/drain: [1-9]\d* succeeded/)
  })

  it('that dies leaves its history, but no node, not even a paused one', async () => {
    const { run, place } = start('dead', '--nemesis', 'none', '--seconds', '600', '--seed', '1')
    await run.printed(/ [1-9]\d* operations/)
    const folder = path.join(place, readdirSync(place)[0]!)
    const published = () => {
      // A SIGKILL may cut off the last line.
      const lines = readFileSync(path.join(folder, 'history.jsonl'), 'utf8').split('\n').slice(0, -1)
      const events = lines.map((line) => JSON.parse(line) as Event)
      return events.filter(({ f, type }) => f === 'publish' && type === 'ok').length
    }
    await eventually(() => published() > 0, { what: 'a publish is in the history' })
    const [node] = processesIn(folder)
    process.kill(node!, 'SIGSTOP')
    run.child.kill('SIGKILL')
    await run.ended()
    expect(published()).toBeGreaterThan(0)
    expect(existsSync(path.join(folder, 'results.json'))).toBe(false)
    await eventually(() => processesIn(folder).length === 0, { what: 'its nodes are gone' })
  })

  it('is refused with an unknown name', async () => {
    const { code, output } = await chaos('misuse', '--nemesis', 'flood')
    expect({ code, output }).toEqual({ code: 2, output: "meshmq chaos: there is no nemesis 'flood': see --list\n" })
  })

  it('can be chosen from a list that shows what is not available', async () => {
    const { code, output } = await chaos('list', '--list')
    expect(code).toBe(0)
    for (const name of ['queue', 'kill', 'partition']) expect(output).toMatch(new RegExp(`^ {2}${name} +\\S`, 'm'))
  })
})

describe("a run of the user's application", { timeout: 180_000 }, () => {
  const example = (name: string) => `node ${JSON.stringify(path.join(root, 'examples/chaos', name))}`
  const shopWith = (billing: string) => [
    ...['--run', example('shop.js'), '--run', example(billing), '--check', example('verify.js')],
    ...['--seconds', '20', '--seed', '1'],
  ]

  it('catches the consumer of the example that is not idempotent', async () => {
    const { code, output, folder } = await chaos('billing', ...shopWith('billing.js'))
    expect({ code, output }).toMatchObject({ code: 1, output: expect.stringMatching(/order \d+ was charged again/) })
    expect(readFileSync(path.join(folder!, 'report.html'), 'utf8')).toMatch(/killed by a fault.*is delivered again/s)
  })

  it('passes its repair, under the same redeliveries', async () => {
    const { code, output, folder } = await chaos('repair', ...shopWith('billing-idempotent.js'))
    expect({ code, output }).toMatchObject({ code: 0, output: expect.stringContaining('was charged once') })
    expect(readFileSync(path.join(folder!, 'run-2.log'), 'utf8')).toContain('is delivered again')
  })

  it('is unknown, and not checked, if a command fails before any fault', async () => {
    const flags = ['--run', 'echo no database; exit 4', '--check', 'true', '--nemesis', 'none', '--seconds', '600']
    const { code, output, folder } = await chaos('broken', ...flags, '--nodes', '1')
    expect(code).toBe(2)
    expect(output).toMatch(/run-1 ended with exit code 4 before any fault.*output of run-1:\n {2}no database/s)
    expect(existsSync(path.join(folder!, 'check.log'))).toBe(false)
  })

  it.each(['SIGINT', 'SIGKILL'] as const)('leaves no process of a command after %s', async (signal) => {
    const file = path.join(results, `${signal}.pid`)
    const command = `sleep 600 & echo $! > "${file}.new"; mv "${file}.new" "${file}"; wait`
    const { run } = start(
      signal,
      '--run',
      command,
      '--check',
      'true',
      '--seconds',
      '600',
      '--nemesis',
      'none',
      '--nodes',
      '1',
    )
    await run.printed(/ s left/)
    await eventually(() => existsSync(file), { what: 'the command runs' })
    const pid = Number(readFileSync(file, 'utf8'))
    expect(isAlive(pid)).toBe(true)
    run.child.kill(signal)
    expect((await run.ended()).code).toBe(signal === 'SIGINT' ? 2 : null)
    await eventually(() => !isAlive(pid), { what: 'its child has ended' })
  })

  it.each([
    [['--run', 'true'], '--run needs --check'],
    [['--check', 'true'], '--check needs --run'],
    [['--run', ' ', '--check', 'true'], 'must not be empty'],
    [['--run', 'true', '--check', 'true', '--workload', 'fifo'], "cannot be used with option '--workload"],
    [['--port', '65530'], 'the run needs the ports 65530 to 65553, but the highest is 65535\n'],
  ])('is refused with %j', async (flags, message) => {
    const { code, stderr } = await start('refused', ...flags).run.ended()
    expect({ code, stderr }).toEqual({ code: 2, stderr: expect.stringContaining(message) })
  })
})

describe('a run with embedded nodes', { timeout: 120_000 }, () => {
  it("has clients in the hosts, so a block delays their calls, and not the host's node", async () => {
    const flags = ['--embedded', '--nodes', '1', '--nemesis', 'block', '--seconds', '8', '--seed', '1', '--rate', '100']
    const { output, folder } = await chaos('embedded', ...flags)
    const { anomalies, bite, command, operations } = JSON.parse(
      readFileSync(path.join(folder!, 'results.json'), 'utf8'),
    )
    expect(anomalies, output).toEqual([])
    expect(bite[0].done.nodesAnswering).toBeGreaterThan(0)
    expect(operations.find(({ f }: { f: string }) => f === 'publish').latencyMs.max).toBeGreaterThan(400)
    expect(command).toContain('chaos --embedded ')
  })
})
