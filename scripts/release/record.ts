/** Writes the folder of a release in test/releases, with the code of that release. */
import { cpSync, mkdirSync, readdirSync, renameSync } from 'node:fs'
import path from 'node:path'
import process from 'node:process'
import { run } from './programs.ts'

const WRITERS = path.resolve(import.meta.dirname, '../../test/releases')
const SUBJECTS = {
  'write.js': 'its data directories',
  'write-features.js': 'its features and backups',
  'record-machine.ts': 'its state machine, which takes a few minutes',
}

/** `checkout` must be installed and built. */
export function record(checkout: string, target: string): void {
  mkdirSync(target)
  // The writers may have been extended since the commit. They use the commit's product and test support.
  for (const entry of readdirSync(WRITERS, { withFileTypes: true }))
    if (entry.isFile()) cpSync(path.join(WRITERS, entry.name), path.join(checkout, 'test/releases', entry.name))
  for (const [writer, subject] of Object.entries(SUBJECTS)) {
    console.log(`Recording ${subject}`)
    run(checkout, process.execPath, `test/releases/${writer}`, target)
  }
  packDeclarations(checkout, path.join(target, 'declarations.tar.gz'))
  packModules(checkout, path.join(target, 'package.tgz'))
  run(checkout, 'tar', '-czf', path.join(target, 'chart.tar.gz'), '-C', 'deploy/helm', 'meshmq')
}

function packDeclarations(checkout: string, archive: string): void {
  const tsc = ['node_modules/typescript-native/bin/tsc', '-p', 'tsconfig.build.json', '--emitDeclarationOnly']
  run(checkout, process.execPath, ...tsc, '--removeComments', '--outDir', 'declarations')
  run(checkout, 'tar', '-czf', archive, '-C', 'declarations', 'client', 'node', 'raft', 'wire')
}

/** Only the single modules, which are all that the tests of the next release run. */
function packModules(checkout: string, archive: string): void {
  mkdirSync(path.join(checkout, 'package'))
  const parts = ['package.json', 'LICENSE', 'dist']
  for (const part of parts) renameSync(path.join(checkout, part), path.join(checkout, 'package', part))
  const folders = ['client', 'node', 'raft', 'wire'].map((folder) => `package/dist/${folder}`)
  const excluded = ['*.d.ts', '*.map', 'client/browser.js'].map((pattern) => `--exclude=${pattern}`)
  run(checkout, 'tar', '-czf', archive, ...excluded, 'package/package.json', 'package/LICENSE', ...folders)
}
