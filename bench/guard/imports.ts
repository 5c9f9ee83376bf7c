/** Counts what the import of an entry point loads, from a bundle of the present sources and from other packages. */
import { execFile } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import path from 'node:path'
import { promisify } from 'node:util'
import { bundleForNode } from '../../scripts/bundle-node.js'
import type { Counts } from './workloads/workload.ts'

/** The name in the baseline → the file of the bundle. */
export const imports: Readonly<Record<string, string>> = {
  'import of meshmq': 'index.js',
  'import of meshmq/node': 'node.js',
}

/** The debugger reports each script that V8 parses, whether it is an ES module or CommonJS. */
const programOf = (file: string) => `
  import { Session } from 'node:inspector'
  const lengths = []
  const session = new Session()
  session.connect()
  session.on('Debugger.scriptParsed', ({ params: { url, length } }) => /^file:.*js$/.test(url) && lengths.push(length))
  session.post('Debugger.enable')
  await import('./lib/${file}')
  console.log(JSON.stringify({ 'files loaded': lengths.length, 'characters loaded': lengths.reduce((a, b) => a + b) }))`

export async function countImports(names: readonly string[]): Promise<Record<string, Counts>> {
  if (names.length === 0) return {}
  // Inside the package, so that the bundle finds its dependencies.
  const data = path.resolve(import.meta.dirname, '../../data')
  mkdirSync(data, { recursive: true })
  const folder = mkdtempSync(path.join(data, 'guard-'))
  try {
    await bundleForNode(folder)
    const counts: Record<string, Counts> = {}
    for (const name of names) {
      const args = ['--input-type=module', '--eval', programOf(imports[name]!)]
      counts[name] = JSON.parse((await promisify(execFile)(process.execPath, args, { cwd: folder })).stdout)
    }
    return counts
  } finally {
    rmSync(folder, { recursive: true })
  }
}
