/** Checks JSON and YAML files against their vendors' published types: a test writes them as a TypeScript program. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'

const root = path.resolve(import.meta.dirname, '../..')

/** Compiles a program inside the repository, where the compiler finds the types. Returns the compiler's output. */
export async function compile(source: string): Promise<string> {
  const data = path.join(root, 'data')
  mkdirSync(data, { recursive: true })
  const folder = mkdtempSync(path.join(data, 'compiled-'))
  const file = path.join(folder, 'program.ts')
  writeFileSync(file, source)
  const tsc = path.join(root, 'node_modules/typescript-native/bin/tsc')
  const options = ['--noEmit', '--strict', '--ignoreConfig', '--types', '', '--module', 'nodenext']
  const child = spawn(process.execPath, [tsc, ...options, file], { cwd: root })
  let output = ''
  child.stdout.on('data', (text) => {
    output += text
  })
  await once(child, 'close')
  rmSync(folder, { recursive: true, force: true })
  return output
}
