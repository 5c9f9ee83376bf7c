/**
 * Runs every file of examples/ against the built package. Each example starts its own nodes, asserts its results and
 * ends by itself.
 */
import { readdirSync } from 'node:fs'
import path from 'node:path'
import process from 'node:process'
import { expect, root, run, runChecks } from './run.js'

const SECONDS_MAX = 45
const examples = readdirSync(path.join(root, 'examples')).filter((file) => file.endsWith('.ts'))

await runChecks([
  ['there are examples', () => expect(examples.length > 0, 'examples/ is empty')],
  ...examples.map((file) => [`examples/${file}`, () => runExample(file)]),
])

async function runExample(file) {
  const options = { timeoutMs: SECONDS_MAX * 1000 }
  const program = path.join(root, 'examples', file)
  // KafkaJS 2.2 sets a timer for a negative time.
  const flags = file === 'kafka.ts' ? ['--disable-warning=TimeoutNegativeWarning'] : []
  const { code, stdout, stderr } = await run(process.execPath, [...flags, program], options)
  const output = `${stdout}${stderr}`
  expect(code !== null, `still running after ${SECONDS_MAX} s\n${output}`)
  expect(code === 0, `exit code ${code}\n${output}`)
  expect(stderr === '', `unexpected output on standard error\n${stderr}`)
  expect(stdout !== '', 'it prints nothing')
}
