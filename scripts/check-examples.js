/**
 * Runs every file of examples/ against the built package. Each example starts its own nodes, asserts its results and
 * ends by itself.
 *
 * The examples are compiled first, since loading the package through tsx takes longer than an example does.
 * tutorial.js checks that the package works with tsx.
 */
import { mkdirSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import path from 'node:path'
import process from 'node:process'
import { build } from 'esbuild'
import { expect, root, run, runChecks } from './run.js'

const SECONDS_MAX = 45
const examples = readdirSync(path.join(root, 'examples')).filter((file) => file.endsWith('.ts'))
mkdirSync(path.join(root, 'data'), { recursive: true })
/** The folder is inside the package, so that `meshmq` means this package, by its own `exports`. */
const compiled = mkdtempSync(path.join(root, 'data/examples-'))

try {
  const entryPoints = examples.map((file) => path.join(root, 'examples', file))
  await build({ entryPoints, outdir: compiled, format: 'esm', target: 'node26', sourcemap: 'inline' })
  await runChecks([
    ['there are examples', () => expect(examples.length > 0, 'examples/ is empty')],
    ...examples.map((file) => [`examples/${file}`, () => runExample(file)]),
  ])
} finally {
  rmSync(compiled, { recursive: true, force: true })
}

async function runExample(file) {
  const options = { timeoutMs: SECONDS_MAX * 1000 }
  const program = path.join(compiled, file.replace(/\.ts$/, '.js'))
  // KafkaJS 2.2 sets a timer for a negative time.
  const flags = ['--enable-source-maps', ...(file === 'kafka.ts' ? ['--disable-warning=TimeoutNegativeWarning'] : [])]
  const { code, stdout, stderr } = await run(process.execPath, [...flags, program], options)
  const output = `${stdout}${stderr}`
  expect(code !== null, `still running after ${SECONDS_MAX} s\n${output}`)
  expect(code === 0, `exit code ${code}\n${output}`)
  expect(stderr === '', `unexpected output on standard error\n${stderr}`)
  expect(stdout !== '', 'it prints nothing')
}
