/** Reads the examples of the README, and runs its programs. */
import { readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import process from 'node:process'
import { expect, root, succeed } from './run.js'

/** Returns the first code block in this language that contains `text`. '' is a block without a language. */
export function readmeBlock(language, text = '') {
  const blocks = readFileSync(path.join(root, 'README.md'), 'utf8').matchAll(/^```(\w*)\n(.*?)^```$/gms)
  return [...blocks].find((block) => block[1] === language && block[2].includes(text))[2]
}

/** Saves the program as `file`, importing the SDK from `sdk`. Then runs it, and checks its output. */
export async function checkReadmeProgram(file, sdk, env = {}) {
  writeFileSync(file, readmeBlock('js').replace("from 'meshmq'", `from '${sdk}'`))
  const { stdout, stderr } = await succeed(process.execPath, [file], { env, timeoutMs: 20_000 })
  expect(stderr === '', stderr)
  for (const line of ['stored as ', 'to be packed: { order: 1 }', 'to be mailed: { order: 1 }', 'the price is 21']) {
    expect(stdout.includes(line), `it does not print '${line}':\n${stdout}`)
  }
}

/** Saves the program with an embedded node as `file`, and runs it in `folder`, where it keeps its data. */
export async function checkReadmeNode(file, folder) {
  writeFileSync(file, readmeBlock('js', 'startNode'))
  const { stdout, stderr } = await succeed(process.execPath, [file], { cwd: folder, timeoutMs: 30_000 })
  expect(stderr === '', stderr)
  expect(stdout.includes('hello, shop'), `it prints\n${stdout}`)
}
