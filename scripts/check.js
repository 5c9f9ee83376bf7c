/**
 * Runs the stages of check-stages.js: `node scripts/check.js [--full] [--list] [STAGE…]`. Without `--full` this is CI.
 * The full check has more stages, and leaves out those that have passed on this commit, unless they are named.
 *
 * Slowness is no failure: only a stage that hangs is killed. Every stage runs even if an earlier one failed, unless that
 * one is in the lane `first`. The last line is `N passed, N failed`: the tests that vitest counted, plus one for each
 * stage. A skipped test does not count as passed.
 *
 * The script uses only Node, since it installs everything else.
 */
import { spawn } from 'node:child_process'
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import process from 'node:process'
import { commit, isAtCommit, keep, keptResults } from './check-results.js'
import { buildStage, README_FAULTS, README_LINE, stagesOf } from './check-stages.js'

/** A stage that takes this long hangs. One in the background gets only idle CPU time, so it may last as long as all. */
const HANG_SECONDS = 60 * 60
const HANG_SECONDS_IN_BACKGROUND = 3 * HANG_SECONDS
/** The nice values of the lanes that run at low priority. */
const NICE_BY_LANE = { filling: 10, background: 19 }

const root = path.resolve(import.meta.dirname, '..')
const args = process.argv.slice(2)
const isFull = args.includes('--full')
const names = args.filter((arg) => arg !== '--full' && arg !== '--list')
/** Each commit tries other seeds. */
const allStages = stagesOf(isFull, 1 + (Number.parseInt(commit.slice(0, 7), 16) || 0))
const unknown = names.filter((name) => !allStages.some((stage) => stage.name === name))
if (unknown.length > 0) {
  fail(`there is no stage ${unknown.join(', ')}. The stages are: ${allStages.map(({ name }) => name).join(', ')}`)
}
if (args.includes('--list')) {
  for (const { name, command } of allStages) console.log(`${name.padEnd(25)} ${command}`)
  process.exit(0)
}
const readme = readFileSync(path.join(root, 'README.md'), 'utf8').split('\n')
for (const line of [README_LINE, README_FAULTS]) {
  if (!readme.includes(line)) fail(`README.md has no line '${line}', so CI would not run what a newcomer types`)
}

const earlier = isFull && names.length === 0 ? keptResults() : {}
const kept = allStages.flatMap(({ name }) => (earlier[name]?.ok ? [{ ...earlier[name], isKept: true }] : []))
const stages = allStages.filter(({ name }) => (names.length > 0 ? names.includes(name) : !earlier[name]?.ok))
if (!stages.some(({ name }) => name === 'install')) stages.unshift(buildStage)
if (isFull && !isAtCommit()) console.log('The checkout has uncommitted changes, so no results are kept.')

const scratch = mkdtempSync(path.join(os.tmpdir(), 'meshmq-check-'))
const startedAt = process.hrtime.bigint()
const running = new Set()
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) {
  process.on(signal, () => {
    for (const child of running) killGroup(child)
    rmSync(scratch, { recursive: true, force: true })
    process.exit(1)
  })
}

/** The stage of the lane `first` that has failed. */
let abortedBy
const first = await runLane('first')
const background = runLane('background')
const computing = await runLane('computing')
const urgent = await runLanes('urgent', 'filling')
const processes = await runLanes('processes', 'beside')
process.exitCode = summarise([...kept, ...first, ...computing, ...urgent, ...processes, ...(await background)])
rmSync(scratch, { recursive: true, force: true })

function fail(reason) {
  console.error(reason)
  console.log('0 passed, 1 failed')
  process.exit(1)
}

/** Runs lanes concurrently. */
async function runLanes(...names) {
  return (await Promise.all(names.map(runLane))).flat()
}

/** Runs the stages of a lane one after another. Those that cannot run count as failed. */
async function runLane(name) {
  const all = []
  for (const stage of stages.filter(({ lane = 'urgent' }) => lane === name)) {
    const result = abortedBy === undefined ? await run(stage) : { name: stage.name, ok: false, passed: 0, failed: 1 }
    if (!result.ok && name === 'first') abortedBy ??= stage.name
    all.push(result)
  }
  return all
}

/** The output of a stage that runs beside others is printed when the stage ends, so that its lines stay together. */
async function run({ name, command, lane, hasTests, repeatOn }) {
  const secondsMax = lane === 'background' ? HANG_SECONDS_IN_BACKGROUND : HANG_SECONDS
  const wasAtCommit = isAtCommit()
  const nice = NICE_BY_LANE[lane]
  const output = nice !== undefined || lane === 'beside' ? [] : undefined
  const report = path.join(scratch, `${name}.json`)
  const times = path.join(scratch, `${name}.times`)
  const options = { secondsMax, output, report, times, nice }
  if (output === undefined) console.log(`\n=== ${name}: ${command}`)
  const from = process.hrtime.bigint()
  let exit = await shell(command, options)
  if (repeatOn !== undefined && exit.code === repeatOn) {
    console.log(`!!! ${name}: the run is inconclusive, so it is repeated once`)
    exit = await shell(command, options)
  }
  const seconds = secondsSince(from)
  if (output !== undefined) console.log(`\n--- ${name}: ${command}\n${Buffer.concat(output)}--- end of ${name}`)
  const problems = exit.problem === undefined ? [] : [exit.problem]
  const tests = hasTests ? countTests(report, problems) : { passed: 0, failed: 0 }
  for (const each of problems) console.log(`!!! ${name}: ${each}`)
  const ok = problems.length === 0
  // A stage counts as one. If failed tests already count for the failure, the stage is not counted again.
  const failed = tests.failed + (ok || tests.failed > 0 ? 0 : 1)
  const passed = tests.passed + (ok ? 1 : 0)
  const result = { name, ok, seconds, cpuSeconds: cpuSecondsIn(times), passed, failed }
  if (wasAtCommit) keep(result)
  return result
}

/**
 * Resolves with the exit `code`, and with a `problem` unless the command succeeded. The command gets its own process
 * group, so that all its processes can be killed. If `output` is an array, it collects the output. `nice` lowers the
 * priority. The CPU time of the command is appended to the file `times`.
 */
function shell(command, { secondsMax, output, report, times, nice }) {
  return new Promise((resolve) => {
    const env = { ...process.env, CI: 'true', MESHMQ_TEST_REPORT: report, NO_COLOR: '1', FORCE_COLOR: undefined }
    const stdio = output === undefined ? ['ignore', 'inherit', 'inherit'] : ['ignore', 'pipe', 'pipe']
    const shellCommand = ['bash', '-c', `trap 'times >> "$1"' EXIT; ${command}`, 'bash', times]
    const [program, ...args] = nice === undefined ? shellCommand : ['nice', '-n', `${nice}`, ...shellCommand]
    const child = spawn(program, args, { cwd: root, env, detached: true, stdio })
    running.add(child)
    if (output !== undefined) {
      for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => output.push(chunk))
    }
    if (nice !== undefined) lowerGroupPriority(child, nice)
    let timedOut = false
    const timer = setTimeout(() => {
      timedOut = true
      killGroup(child)
    }, secondsMax * 1000)
    child.on('error', (error) => resolve({ problem: `could not be run: ${error.message}` }))
    child.on('close', (code, signal) => {
      clearTimeout(timer)
      running.delete(child)
      if (timedOut) resolve({ problem: `hung, and was killed after ${secondsMax} s` })
      else resolve({ code, problem: code === 0 ? undefined : `failed with ${signal ?? `exit code ${code}`}` })
    })
  })
}

/** Adds up what bash's `times` has printed, such as `1m2.345s`. Processes that no parent has waited for are missing. */
function cpuSecondsIn(file) {
  const times = existsSync(file) ? [...readFileSync(file, 'utf8').matchAll(/(\d+)m(\d+)\D(\d+)s/g)] : []
  return times.reduce((sum, [, minutes, seconds, fraction]) => sum + 60 * minutes + Number(`${seconds}.${fraction}`), 0)
}

/** Linux may put each detached child into an autogroup. The nice value of this group then decides its share of the CPU. */
function lowerGroupPriority(child, nice) {
  try {
    writeFileSync(`/proc/${child.pid}/autogroup`, `${nice}`, { flag: 'r+' })
  } catch {
    // This system has no such groups, so the nice value is enough.
  }
}

function killGroup(child) {
  try {
    process.kill(-child.pid, 'SIGKILL')
  } catch {
    // The group has already ended.
  }
}

/** Reads the report of vitest's JSON reporter (vitest.config.ts). A skipped or unfinished test is a problem, not a pass. */
function countTests(report, problems) {
  if (!existsSync(report)) {
    problems.push('no test report was written')
    return { passed: 0, failed: 0 }
  }
  const { numPassedTests, numFailedTests, numPendingTests, numTodoTests, success } = JSON.parse(
    readFileSync(report, 'utf8'),
  )
  if (numPassedTests === 0) problems.push('not one test passed')
  if (numPendingTests + numTodoTests > 0) problems.push(`${numPendingTests + numTodoTests} tests were skipped`)
  if (!success && problems.length === 0) problems.push('vitest reports a failure outside of the tests')
  return { passed: numPassedTests, failed: numFailedTests }
}

/** Prints the table and the last line. Returns the exit code. */
function summarise(all) {
  console.log('\n=== summary')
  const format = (seconds) => `${seconds.toFixed(0).padStart(4)} s`
  const sum = (field, results = all) => results.reduce((count, result) => count + (result[field] ?? 0), 0)
  const total = {
    name: 'all',
    ok: all.every(({ ok }) => ok),
    seconds: secondsSince(startedAt),
    cpuSeconds: sum('cpuSeconds') - sum('cpuSeconds', kept),
  }
  for (const { name, ok, seconds, cpuSeconds, isKept } of [...all, total]) {
    const time =
      seconds === undefined
        ? `not run, since ${abortedBy} failed`
        : `${format(cpuSeconds)} of CPU in ${format(seconds)}${isKept ? ', in an earlier run' : ''}`
    console.log(`${ok ? 'ok  ' : 'FAIL'}  ${name.padEnd(25)} ${time}`)
  }
  console.log(`${sum('passed')} passed, ${sum('failed')} failed`)
  return sum('failed') === 0 ? 0 : 1
}

function secondsSince(from) {
  return Number(process.hrtime.bigint() - from) / 1e9
}
