/** Runs scripts/check.js in a temporary folder, with stage commands that each test defines. */
import { execFileSync, spawnSync } from 'node:child_process'
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { expect, it, onTestFinished } from 'vitest'

const root = path.resolve(import.meta.dirname, '../..')

/** A checkout in which each npm script logs its name, and then runs the given command. */
function checkout(scripts: Record<string, string>) {
  const folder = mkdtempSync(path.join(os.tmpdir(), 'meshmq-stages-'))
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  const write = (file: string, text: string) => writeFileSync(path.join(folder, file), text)
  for (const file of ['scripts/check.js', 'scripts/check-results.js', 'scripts/check-stages.js', 'README.md']) {
    cpSync(path.join(root, file), path.join(folder, file))
  }
  write('scripts/install-programs.js', '')
  // The trailing `#` comments out the arguments that a stage appends.
  const logged = Object.entries({ build: 'true', ...scripts }).map(([name, script]) => {
    return [name, `echo ${name}$MESHMQ_RUNS >> ran; ${script} #`]
  })
  write('package.json', JSON.stringify({ type: 'module', scripts: Object.fromEntries(logged) }))
  const run = (args: string[]) => {
    write('ran', '')
    const env = { ...process.env, MESHMQ_RUNS: undefined }
    const { status, stdout, stderr } = spawnSync(process.execPath, ['scripts/check.js', ...args], { cwd: folder, env })
    const ran = readFileSync(path.join(folder, 'ran'), 'utf8').split('\n').filter(Boolean)
    return { status, ran, stdout: `${stdout}`, last: `${stdout}`.trimEnd().split('\n').at(-1), stderr: `${stderr}` }
  }
  return { folder, write, run }
}

const check = (args: string[], scripts: Record<string, string>) => checkout(scripts).run(args)

const awaiting = (file: string) => `for i in $(seq 600); do [ -e ${file} ] && break; sleep 0.1; done; [ -e ${file} ]`
const reporting = (passed: number) => {
  return `echo '{"numPassedTests":${passed},"numFailedTests":0,"success":true}' > $MESHMQ_TEST_REPORT`
}

it('runs nothing after lint has failed', () => {
  const scripts = { lint: 'exit 1', types: 'true', sim: 'true' }
  const expected = { status: 1, ran: ['build', 'lint'], last: '1 passed, 3 failed' }
  expect(check(['sim-raft', 'types', 'lint'], scripts)).toMatchObject(expected)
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

it('does all runs of a comparison, and goes on after a stage that is not required', () => {
  const result = check(['--full', 'faults-kill', 'kafka'], { jepsen: 'exit 1', 'test:with': reporting(1) })
  expect(result).toMatchObject({ status: 1, ran: ['build', 'jepsen', 'test:withall'] })
})

it('runs two lanes concurrently, each with its own report, and only after the fault runs', () => {
  // Each of the two stages writes its report, and ends only when the other one has written its own.
  const scripts = {
    'test:with': `[ -e ended ] && ${reporting(10)}; touch a; ${awaiting('b')}`,
    bench: `[ -e ended ] && ${reporting(200)}; touch b; ${awaiting('a')}`,
    jepsen: '[ ! -e a ] && [ ! -e b ] && touch ended',
  }
  const result = check(['faults-partition', 'processes', 'guard'], scripts)
  expect(result).toMatchObject({ status: 0, last: '14 passed, 0 failed' })
})

it('runs the tests with a large state beside a fault run, at a lower priority', () => {
  const scripts = {
    'test:with': `nice > priority; touch a; ${awaiting('b')} && ${reporting(10)}`,
    jepsen: `touch b; ${awaiting('a')} && [ $(cat priority) -gt $(nice) ]`,
  }
  expect(check(['faults-partition', 'large-state'], scripts)).toMatchObject({ status: 0, last: '13 passed, 0 failed' })
})

it('runs the simulators beside the computing tests, and reports the CPU time of each stage', () => {
  const compute = `node -e 'while (process.cpuUsage().user < 1e6);'`
  const scripts = { 'test:with': `${compute}; ${awaiting('a')} && ${reporting(10)}`, sim: 'touch a' }
  const stdout = expect.stringMatching(/^ok +large-state +[1-9]\d* s of CPU in /m)
  expect(check(['large-state', 'sim-raft'], scripts)).toMatchObject({ status: 0, last: '13 passed, 0 failed', stdout })
})

it('goes on with the stages that have not passed on this commit', () => {
  const { folder, write, run } = checkout({ one: 'true', two: '[ -e mended ]' })
  const stages = ['one', 'two'].map((name) => ({ name, command: `npm run ${name}` }))
  const exported = readFileSync(path.join(root, 'scripts/check-stages.js'), 'utf8')
  write('scripts/check-stages.js', `${exported}\nstagesOf = () => ${JSON.stringify(stages)}`)
  write('.gitignore', 'data\nran\nmended\n')
  const git = (...args: string[]) =>
    execFileSync('git', ['-c', 'user.name=t', '-c', 'user.email=t@example.com', ...args], { cwd: folder })
  const commit = () => [git('add', '--all'), git('commit', '--quiet', '--message=change')]
  git('init', '--quiet')
  commit()
  expect(run(['--full'])).toMatchObject({ status: 1, ran: ['build', 'one', 'two'] })
  write('mended', '')
  expect(run(['--full'])).toMatchObject({ status: 0, ran: ['build', 'two'], last: '3 passed, 0 failed' })
  // A stage that is named runs again. Its failure replaces its pass.
  rmSync(path.join(folder, 'mended'))
  expect(run(['--full', 'two'])).toMatchObject({ status: 1, ran: ['build', 'two'] })
  expect(run(['--full'])).toMatchObject({ status: 1, ran: ['build', 'two'] })
  expect(run([]).ran).toEqual(['build', 'one', 'two'])
  // Neither changed files nor another commit get the results.
  write('changed', '')
  expect(run(['--full']).ran).toEqual(['build', 'one', 'two'])
  commit()
  expect(run(['--full']).ran).toEqual(['build', 'one', 'two'])
})

it('lists the stages when given an unknown one', () => {
  const stderr = expect.stringMatching(/no stage faults-kill\. The stages are: install, lint, /)
  expect(check(['faults-kill'], {})).toMatchObject({ status: 1, ran: [], stderr })
})
