import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { expect, it, onTestFinished } from 'vitest'

const register = new URL('../../scripts/register-typescript.js', import.meta.url).href

it('runs the present text of a source, and reports the lines of that text', () => {
  const folder = mkdtempSync(path.join(os.tmpdir(), 'meshmq-hooks-'))
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  const file = path.join(folder, 'program.ts')
  // The second run takes the code from the cache.
  for (const name of ['one', 'one', 'two']) {
    writeFileSync(file, `type Name = string\n\nconst name: Name = '${name}'\nconsole.log(new Error(name).stack)\n`)
    const { stdout } = spawnSync(process.execPath, ['--enable-source-maps', '--import', register, file])
    expect(`${stdout}`).toMatch(new RegExp(`^Error: ${name}\\n.*program\\.ts:4:`))
  }
})
