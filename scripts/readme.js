/** Reads the examples of the README, and runs its program. */
import { readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import process from 'node:process'
import { expect, root, succeed } from './run.js'

/** Returns the first code block in this language. '' is a block without a language. */
export function readmeBlock(language) {
  const blocks = readFileSync(path.join(root, 'README.md'), 'utf8').matchAll(/^```(\w*)\n(.*?)^```$/gms)
  return [...blocks].find((block) => block[1] === language)[2]
}

/** Saves the program as `file`, importing the SDK from `sdk`. Then runs it, and checks its output. */
export async function checkReadmeProgram(file, sdk, env = {}) {
  writeFileSync(file, readmeBlock('js').replace("from 'meshmq'", `from '${sdk}'`))
  const { stdout, stderr } = await succeed(process.execPath, [file], { env, timeoutMs: 20_000 })
  expect(stderr === '', stderr)
  for (const line of ['stored as ', 'to be packed: { order: 1 }', 'the price is 21']) {
    expect(stdout.includes(line), `it does not print '${line}':\n${stdout}`)
  }
}
