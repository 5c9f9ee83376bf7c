/**
 * Runs every stage of CI. Each has a budget of seconds on two cores. If a stage exceeds its budget, the script reports
 * that; at three times the budget the stage is ended and fails. Every stage runs even if an earlier one failed, except
 * that nothing follows a failed install. The last line is `N passed, N failed`: the tests that vitest counted, plus one
 * for each stage.
 *
 * The first stage keeps both cores busy, and runs alone. The later ones often wait for real time to pass. So the
 * simulations run beside them, with a low priority: simulated time does not depend on the speed of the machine.
 *
 * No stage is skipped, and a skipped test does not count as passed. The script uses only Node, since it installs
 * everything else.
 */
import { spawn } from 'node:child_process'
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import process from 'node:process'

const root = path.resolve(import.meta.dirname, '..')
const scratch = mkdtempSync(path.join(os.tmpdir(), 'meshmq-check-'))
const report = path.join(scratch, 'vitest.json')

/** Time limit of the whole run in seconds, which CI relies on. */
const TOTAL_SECONDS_MAX = 40 * 60
/** A stage is ended at this multiple of its budget. So a busy machine does no harm, but a hang fails. */
const BUDGET_FACTOR_MAX = 3
/** The nice value of the simulations. */
const LOW_PRIORITY = 15

const firstStage = {
  name: 'install and test',
  // This line is read from the README, so that CI runs exactly what a newcomer types.
  command: readmeLine('npm ci && npm test'),
  budgetSeconds: 340,
  count: countTests,
}

const laterStages = [
  { name: 'tests of processes', command: 'npm run test:processes', budgetSeconds: 460, count: countTests },
  {
    name: 'tests with other programs',
    command: 'node scripts/install-programs.js && npm run test:programs',
    budgetSeconds: 60,
    count: countTests,
  },
  {
    name: 'tests in a browser',
    command: 'node scripts/install-programs.js && npm run test:dashboard',
    budgetSeconds: 60,
    count: countTests,
  },
  { name: 'lint', command: 'npm run lint', budgetSeconds: 20 },
  { name: 'types', command: 'npm run types', budgetSeconds: 40 },
  { name: 'cost per message', command: 'npm run bench:guard', budgetSeconds: 45 },
  { name: 'start', command: 'node scripts/check-start.js', budgetSeconds: 45 },
  { name: 'examples', command: 'npm run examples', budgetSeconds: 60 },
  { name: 'guide', command: 'node scripts/check-guide.js', budgetSeconds: 60 },
  { name: 'packaging', command: 'node scripts/check-packaging.js', budgetSeconds: 90 },
  // These use real processes. Besides its thirty seconds, a run needs about twenty to start, heal, drain and agree.
  { name: 'faults: kill', command: jepsen('queue', 'kill'), budgetSeconds: 75 },
  { name: 'faults: partition', command: jepsen('linearizable', 'partition'), budgetSeconds: 75 },
  { name: 'faults: lost writes', command: jepsen('queue', 'lost-writes'), budgetSeconds: 75 },
  { name: 'faults: AMQP', command: jepsen('amqp', 'kill'), budgetSeconds: 75 },
  { name: 'faults selftest', command: 'npm run jepsen:selftest -- --quick', budgetSeconds: 260 },
]

/** These get the time that other stages leave, so they have no budgets. They are ended when the whole run is late. */
const simulations = [
  // This takes a minute if every break is still found by its last seed, and much longer if breaks need a new search.
  { name: 'simulation selftest', command: 'npm run sim:selftest' },
  { name: 'system simulation', command: 'npm run system -- --seeds 200 --floors' },
  { name: 'simulation', command: 'npm run sim -- --seeds 1000 --floors' },
]

const startedAt = process.hrtime.bigint()
const running = new Set()
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) {
  process.on(signal, () => {
    for (const child of running) endGroup(child)
    rmSync(scratch, { recursive: true, force: true })
    process.exit(1)
  })
}

const results = [await run(firstStage)]
results.push(...(await Promise.all([runAll(laterStages, run), runAll(simulations, runBeside)])).flat())
process.exitCode = summarise(results)
rmSync(scratch, { recursive: true, force: true })

/** Runs the stages one after another. If the install has failed, the others cannot run, and count as failed. */
async function runAll(stages, runOne) {
  const all = []
  for (const stage of stages) {
    const canRun = existsSync(path.join(root, 'node_modules/.package-lock.json'))
    all.push(canRun ? await runOne(stage) : { name: stage.name, ok: false, passed: 0, failed: 1 })
  }
  return all
}

function jepsen(workload, nemesis) {
  return `npm run jepsen -- --workload ${workload} --nemesis ${nemesis} --seconds 30 --seed 7`
}

/** Finds the line in the README. If it is missing, the stage fails, since the README would show commands that no stage runs. */
function readmeLine(line) {
  const lines = readFileSync(path.join(root, 'README.md'), 'utf8').split('\n')
  if (lines.includes(line)) return line
  return `echo "README.md has no line '${line}'" >&2; exit 1`
}

async function run({ name, command, budgetSeconds, count }) {
  console.log(`\n=== ${name}: ${command}`)
  const from = process.hrtime.bigint()
  const problem = await shell(command, budgetSeconds * BUDGET_FACTOR_MAX)
  const seconds = secondsSince(from)
  const problems = problem === undefined ? [] : [problem]
  const tests = count === undefined ? { passed: 0, failed: 0 } : count(problems)
  if (seconds > budgetSeconds) console.log(`!!! ${name}: ${seconds.toFixed(0)} s, budget ${budgetSeconds} s`)
  for (const each of problems) console.log(`!!! ${name}: ${each}`)
  const ok = problems.length === 0
  // A stage counts as one. If failed tests already count for the failure, the stage is not counted again.
  const failed = tests.failed + (ok || tests.failed > 0 ? 0 : 1)
  return { name, ok, seconds, budgetSeconds, passed: tests.passed + (ok ? 1 : 0), failed }
}

/** Runs a stage with a low priority. Its output is printed when it ends, so that its lines stay together. */
async function runBeside({ name, command }) {
  const from = process.hrtime.bigint()
  const output = []
  const problem = await shell(command, Math.max(1, Math.round(TOTAL_SECONDS_MAX - secondsSince(startedAt))), output)
  console.log(`\n--- ${name}: ${command}\n${Buffer.concat(output)}--- end of ${name}`)
  if (problem !== undefined) console.log(`!!! ${name}: ${problem}`)
  const ok = problem === undefined
  return { name, ok, seconds: secondsSince(from), passed: ok ? 1 : 0, failed: ok ? 0 : 1 }
}

/**
 * Resolves with an error text, or with undefined on success. The command gets its own process group, so that all its
 * processes can be ended. With a list for its `output`, the command runs with a low priority.
 */
function shell(command, secondsMax, output) {
  return new Promise((resolve) => {
    const env = { ...process.env, CI: 'true', MESHMQ_TEST_REPORT: report, NO_COLOR: '1', FORCE_COLOR: undefined }
    const stdio = output === undefined ? ['ignore', 'inherit', 'inherit'] : ['ignore', 'pipe', 'pipe']
    const shellCommand = ['bash', '-c', command]
    const [program, ...args] = output === undefined ? shellCommand : ['nice', '-n', `${LOW_PRIORITY}`, ...shellCommand]
    const child = spawn(program, args, { cwd: root, env, detached: true, stdio })
    running.add(child)
    if (output !== undefined) {
      for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => output.push(chunk))
      lowerGroupPriority(child)
    }
    let late = false
    const timer = setTimeout(() => {
      late = true
      endGroup(child)
    }, secondsMax * 1000)
    child.on('error', (error) => resolve(`could not be run: ${error.message}`))
    child.on('close', (code, signal) => {
      clearTimeout(timer)
      running.delete(child)
      if (late) resolve(`ended at its time limit, after ${secondsMax} s`)
      else resolve(code === 0 ? undefined : `failed with ${signal ?? `exit code ${code}`}`)
    })
  })
}

/** Linux may put each detached child into an autogroup. The nice value of this group then decides its share of the CPU. */
function lowerGroupPriority(child) {
  try {
    writeFileSync(`/proc/${child.pid}/autogroup`, `${LOW_PRIORITY}`, { flag: 'r+' })
  } catch {
    // This system has no such groups, so the nice value is enough.
  }
}

function endGroup(child) {
  try {
    process.kill(-child.pid, 'SIGKILL')
  } catch {
    // The group has already ended.
  }
}

/** Reads the report of vitest's JSON reporter (vitest.config.ts). A skipped or unfinished test is a problem, not a pass. */
function countTests(problems) {
  if (!existsSync(report)) {
    problems.push('no test report was written')
    return { passed: 0, failed: 0 }
  }
  const { numPassedTests, numFailedTests, numPendingTests, numTodoTests, success } = JSON.parse(
    readFileSync(report, 'utf8'),
  )
  // The next stage writes its own report.
  rmSync(report)
  if (numPassedTests === 0) problems.push('not one test passed')
  if (numPendingTests + numTodoTests > 0) problems.push(`${numPendingTests + numTodoTests} tests were skipped`)
  if (!success && problems.length === 0) problems.push('vitest reports a failure outside of the tests')
  return { passed: numPassedTests, failed: numFailedTests }
}

/** Prints the table and the last line. Returns the exit code. */
function summarise(all) {
  const total = secondsSince(startedAt)
  console.log('\n=== summary')
  for (const { name, ok, seconds, budgetSeconds } of all) {
    const budget = budgetSeconds === undefined ? 'beside other stages' : `of ${budgetSeconds} s`
    const time =
      seconds === undefined ? 'not run, since the install failed' : `${seconds.toFixed(0).padStart(4)} s ${budget}`
    console.log(`${ok ? 'ok  ' : 'FAIL'}  ${name.padEnd(22)} ${time}`)
  }
  let passed = 0
  let failed = 0
  for (const each of all) {
    passed += each.passed
    failed += each.failed
  }
  const inTime = total <= TOTAL_SECONDS_MAX
  if (!inTime) failed++
  console.log(
    `${inTime ? 'ok  ' : 'FAIL'}  ${'all'.padEnd(22)} ${total.toFixed(0).padStart(4)} s of ${TOTAL_SECONDS_MAX} s`,
  )
  console.log(`${passed} passed, ${failed} failed`)
  return failed === 0 ? 0 : 1
}

function secondsSince(from) {
  return Number(process.hrtime.bigint() - from) / 1e9
}
