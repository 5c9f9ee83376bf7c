import { existsSync, readFileSync, rmSync } from 'node:fs'
import path from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { Application } from '../../../jepsen-lite/application/application.ts'
import { reportPage } from '../../../jepsen-lite/report/html/page.ts'
import { summaryOf } from '../../../jepsen-lite/report/summary.ts'
import { eventually } from '../../support/eventually.ts'
import { realDiskFolder } from '../../support/place.ts'
import { syntheticRun } from '../report/synthetic.ts'
import { isAlive } from './is-alive.ts'

const never = new AbortController().signal
let folder: string
let application: Application
let failures: string[]

beforeEach(() => {
  folder = realDiskFolder()
  failures = []
})

afterEach(async () => {
  await application.stop()
  rmSync(folder, { recursive: true, force: true })
})

function start(run: string[], check = 'true'): void {
  const env = { PATH: process.env.PATH, DIR: folder }
  application = new Application({ run, check, folder, env, now: () => 0, onFailure: (what) => failures.push(what) })
}

const outputOf = (i: number) => application.records.at(i)!.lines.flatMap(({ text, isNote }) => (isNote ? [] : [text]))
const printed = (i: number, lines: number) => eventually(() => outputOf(i).length >= lines, { what: 'the output' })
const gone = (pid: string | undefined) => eventually(() => !isAlive(Number(pid)), { what: `${pid} has ended` })

it('restarts a command that fails, and not one that has finished', async () => {
  start(['echo once', 'test -e "$DIR/tried" || { touch "$DIR/tried"; exit 3; }; echo up; sleep 600'])
  await printed(1, 1)
  expect(failures).toEqual(['run-2 ended with exit code 3'])
  expect(application.records).toMatchObject([{ starts: 1, failures: 0 }, { starts: 2, failures: 1 }, { starts: 0 }])
})

it('kills all commands at first and then in turn, each with its children, and restarts them', async () => {
  start(['sleep 600 & echo $!; wait', 'sleep 600 & echo $!; wait'])
  await Promise.all([printed(0, 1), printed(1, 1)])
  expect(await application.kill()).toBe(2)
  await Promise.all([gone(outputOf(0)[0]), gone(outputOf(1)[0]), printed(0, 2), printed(1, 2)])
  expect(await application.kill()).toBe(1)
  await printed(0, 3)
  await application.kill()
  expect(application.records.map(({ kills }) => kills)).toEqual([2, 2, 0])
  expect(failures).toEqual([])
})

it('ends the children that a command leaves behind', async () => {
  start(['sleep 600 & echo $!'])
  await printed(0, 1)
  await gone(outputOf(0)[0])
  await eventually(() => application.records[0]!.lines.at(-1)!.text === 'ended with exit code 0', { what: 'its end' })
  expect(await application.kill()).toBe(0)
})

it('lets a program behind the shell finish its shutdown', async () => {
  const program = `process.on("SIGTERM", () => setTimeout(() => { fs.writeFileSync(process.env.DIR + "/stopped", ""); process.exit() }, 100)); setInterval(() => {}, 1000); console.log("up")`
  start([`node -e '${program}'; true`])
  await printed(0, 1)
  await application.stop()
  expect(existsSync(path.join(folder, 'stopped'))).toBe(true)
})

it.each([
  ['exit 0', true],
  ['exit 1', false],
  ['./no-such-program', 'unknown'],
])('the check `%s` gives the verdict %s', async (check, valid) => {
  start([], check)
  expect(await application.check(never)).toMatchObject({ valid })
})

it('an interrupted check is ended, and decides nothing', async () => {
  start([], 'sleep 600 & echo $!; wait')
  const stop = new AbortController()
  const checked = application.check(stop.signal)
  await printed(0, 1)
  stop.abort()
  expect(await checked).toMatchObject({ valid: 'unknown', reason: 'the check was interrupted' })
  await gone(outputOf(0)[0])
})

it('keeps the first and the last lines for the report, and all in the file', async () => {
  start([], 'seq 5000; printf end')
  await application.check(never)
  expect(application.records[0]!.lines).toHaveLength(1001)
  expect([outputOf(0)[0], ...outputOf(0).slice(-2)]).toEqual(['1', '5000', 'end'])
  expect(application.records[0]!.lines[200]).toMatchObject({ text: '4003 lines are left out', isNote: true })
  expect(readFileSync(path.join(folder, 'check.log'), 'utf8').match(/Z \d+$/gm)).toHaveLength(5000)
})

it('output stays text in the report and the summary', async () => {
  start([], String.raw`printf '</td><img src=x>\n\033[31mred\033[0m\bü\r\n'`)
  await application.check(never)
  const run = { ...syntheticRun(), commands: application.records }
  const page = reportPage(run)
  expect(page).toContain('<code>&lt;/td&gt;&lt;img src=x&gt;</code>')
  expect(page).not.toContain('<img')
  expect(page).toContain(`begins: ${run.faults[0]!.name}`)
  expect(summaryOf(run, 'results')).toContain('The last output of check:\n  </td><img src=x>\n  red\ufffdü\n')
})
