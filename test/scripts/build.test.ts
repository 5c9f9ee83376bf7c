/** The build, which `npm pack` runs too, in a checkout without dependencies. */
import { spawnSync } from 'node:child_process'
import { cpSync, mkdtempSync, rmSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { expect, it, onTestFinished } from 'vitest'

it('says in one line that npm ci must run first', () => {
  const cwd = mkdtempSync(path.join(os.tmpdir(), 'meshmq-checkout-'))
  onTestFinished(() => rmSync(cwd, { recursive: true }))
  for (const name of ['scripts', 'package.json']) cpSync(name, path.join(cwd, name), { recursive: true })
  const { status, stderr } = spawnSync(process.execPath, ['scripts/build.js'], { cwd, env: {}, encoding: 'utf8' })
  expect([status, stderr]).toEqual([1, expect.stringMatching(/^meshmq cannot be built.*run 'npm ci.*\n$/)])
})
