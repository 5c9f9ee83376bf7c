/**
 * Runs every file of examples/ as a reader would, against the built package. Each example starts its own nodes, asserts
 * its results and ends by itself.
 */
import { readdirSync } from 'node:fs'
import path from 'node:path'
import process from 'node:process'
import { expect, root, run, runChecks } from './run.js'

const SECONDS_MAX = 45
const examples = readdirSync(path.join(root, 'examples')).filter((file) => file.endsWith('.ts'))
const tsx = path.join(root, 'node_modules/tsx/dist/cli.mjs')

await runChecks([
  ['there are examples', () => expect(examples.length > 0, 'examples/ is empty')],
  ...examples.map((file) => [`examples/${file}`, () => runExample(file)]),
])

async function runExample(file) {
  // On Node 20 the AWS SDK warns that its later releases need Node 22.
  const env = { AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED: 'true' }
  const options = { timeoutMs: SECONDS_MAX * 1000, env }
  const { code, stdout, stderr } = await run(process.execPath, [tsx, path.join('examples', file)], options)
  const output = `${stdout}${stderr}`
  expect(code !== null, `still running after ${SECONDS_MAX} s\n${output}`)
  expect(code === 0, `exit code ${code}\n${output}`)
  expect(stderr === '', `unexpected output on standard error\n${stderr}`)
  expect(stdout !== '', 'it prints nothing')
}
