/** Runs scripts/check.js in a temporary folder, with stage commands that each test defines. */
import { spawnSync } from 'node:child_process'
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { expect, it, onTestFinished } from 'vitest'

const root = path.resolve(import.meta.dirname, '../..')

function check(args: string[], scripts: Record<string, string>) {
  const folder = mkdtempSync(path.join(os.tmpdir(), 'meshmq-stages-'))
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  for (const file of ['scripts/check.js', 'scripts/check-stages.js', 'README.md']) {
    cpSync(path.join(root, file), path.join(folder, file))
  }
  writeFileSync(path.join(folder, 'scripts/install-programs.js'), '')
  // The trailing `#` comments out the arguments that a stage appends.
  const logged = Object.entries({ build: 'true', ...scripts }).map(([name, script]) => {
    return [name, `echo ${name}$MESHMQ_RUNS >> ran; ${script} #`]
  })
  writeFileSync(path.join(folder, 'ran'), '')
  writeFileSync(
    path.join(folder, 'package.json'),
    JSON.stringify({ type: 'module', scripts: Object.fromEntries(logged) }),
  )
  const env = { ...process.env, MESHMQ_RUNS: undefined }
  const { status, stdout, stderr } = spawnSync(process.execPath, ['scripts/check.js', ...args], { cwd: folder, env })
  const ran = readFileSync(path.join(folder, 'ran'), 'utf8').split('\n').filter(Boolean)
  return { status, ran, stdout: `${stdout}`, last: `${stdout}`.trimEnd().split('\n').at(-1), stderr: `${stderr}` }
}

const awaiting = (file: string) => `for i in $(seq 600); do [ -e ${file} ] && break; sleep 0.1; done; [ -e ${file} ]`
const reporting = (passed: number) => {
  return `echo '{"numPassedTests":${passed},"numFailedTests":0,"success":true}' > $MESHMQ_TEST_REPORT`
}

it('runs nothing after lint has failed', () => {
  const scripts = { lint: 'exit 1', types: 'true', sim: 'true' }
  const expected = { status: 1, ran: ['build', 'lint'], last: '1 passed, 3 failed' }
  expect(check(['sim', 'types', 'lint'], scripts)).toMatchObject(expected)
})

it.each([
  ['unknown once', '[ -e once ] || { touch once; exit 2; }', 2, 0],
  ['unknown twice', 'exit 2', 2, 1],
  ['invalid', 'exit 1', 1, 1],
])('a fault run that is %s', (_, jepsen, runs, status) => {
  expect(check(['faults-partition'], { jepsen })).toMatchObject({
    status,
    ran: ['build', ...Array(runs).fill('jepsen')],
  })
})

it('does all runs in the full check, and goes on after a stage that is not required', () => {
  const result = check(['--full', 'faults-kill', 'guard'], { jepsen: 'exit 1', 'bench:guard': 'true' })
  expect(result).toMatchObject({ status: 1, ran: ['buildall', 'jepsenall', 'bench:guardall'] })
})

it('runs two lanes concurrently, each with its own report, and only after the fault runs', () => {
  // Each of the two stages writes its report, and ends only when the other one has written its own.
  const scripts = {
    'test:processes': `[ -e ended ] && ${reporting(10)}; touch a; ${awaiting('b')}`,
    'bench:guard': `[ -e ended ] && ${reporting(200)}; touch b; ${awaiting('a')}`,
    jepsen: '[ ! -e a ] && [ ! -e b ] && touch ended',
  }
  const result = check(['faults-partition', 'processes', 'guard'], scripts)
  expect(result).toMatchObject({ status: 0, last: '14 passed, 0 failed' })
})

it('runs the scale tests beside a fault run, at a lower priority', () => {
  const scripts = {
    'test:scale': `nice > priority; touch a; ${awaiting('b')} && ${reporting(10)}`,
    jepsen: `touch b; ${awaiting('a')} && [ $(cat priority) -gt $(nice) ]`,
  }
  expect(check(['faults-partition', 'scale'], scripts)).toMatchObject({ status: 0, last: '13 passed, 0 failed' })
})

it('runs the simulators beside the computing tests, and reports the CPU time of each stage', () => {
  const compute = `node -e 'while (process.cpuUsage().user < 1e6);'`
  const scripts = { 'test:scale': `${compute}; ${awaiting('a')} && ${reporting(10)}`, sim: 'touch a' }
  const stdout = expect.stringMatching(/^ok +scale +[1-9]\d* s of CPU in /m)
  expect(check(['scale', 'sim'], scripts)).toMatchObject({ status: 0, last: '13 passed, 0 failed', stdout })
})

it('runs the stages of a part', () => {
  const scripts = { 'jepsen:selftest': 'true', 'sim:selftest': 'true' }
  const { status, ran } = check(['--full', 'part-planted-bugs'], scripts)
  expect([status, ran.toSorted()]).toEqual([0, ['buildall', 'jepsen:selftestall', 'sim:selftestall']])
})

it('lists the stages when given an unknown one', () => {
  const stderr = expect.stringMatching(/no stage faults-kill\. The stages are: install, lint, /)
  expect(check(['faults-kill'], {})).toMatchObject({ status: 1, ran: [], stderr })
})
