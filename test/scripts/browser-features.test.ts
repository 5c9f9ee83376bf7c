/** The manual's versions of browsers hold only while the browser build needs no library beyond ES2023. */
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { expect, it, onTestFinished } from 'vitest'

const root = path.resolve(import.meta.dirname, '../..')

it('the SDK for browsers uses nothing newer than ES2023, apart from two features of Node that it tests for', () => {
  const folder = mkdtempSync(path.join(os.tmpdir(), 'meshmq-browser-features-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const compilerOptions = { lib: ['es2023', 'dom', 'esnext.disposable'], types: [], noEmit: true, incremental: false }
  const files = [path.join(root, 'client/browser.ts')]
  const config = { extends: path.join(root, 'tsconfig.json'), compilerOptions, include: [], files }
  writeFileSync(path.join(folder, 'tsconfig.json'), JSON.stringify(config))
  const tsc = path.join(root, 'node_modules/typescript-native/bin/tsc')
  const { stdout } = spawnSync(process.execPath, [tsc, '--project', folder], { cwd: root, encoding: 'utf8' })
  const missing = stdout
    .match(/^.*error TS.*/gm)
    ?.map((line) => /'(captureStackTrace|setImmediate)'/.exec(line)?.[1] ?? line)
  expect(new Set(missing)).toEqual(new Set(['captureStackTrace', 'setImmediate']))
}, 300_000)
