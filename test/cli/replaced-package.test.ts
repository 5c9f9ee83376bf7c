import { cpSync, mkdtempSync, rmSync } from 'node:fs'
import path from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { eventually } from '../support/eventually.ts'
import { freePorts } from '../support/place.ts'
import { CliProcess, program } from './run-cli.ts'

it('A node keeps running when npm has replaced its files, and says why a route is unavailable', async () => {
  const bundle = path.resolve(program, '../..')
  const folder = mkdtempSync(`${bundle}-copy-`)
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  const installed = path.join(folder, 'dist')
  cpSync(bundle, installed, { recursive: true })
  const address = `127.0.0.1:${(await freePorts(1))[0]}`
  const flags = [
    '--id',
    'n1',
    '--listen',
    address,
    '--cluster',
    `n1=ws://${address}`,
    '--data',
    path.join(folder, 'n1'),
  ]
  const node = new CliProcess(['start', ...flags], {}, path.join(installed, path.relative(bundle, program)))
  onTestFinished(async () => {
    node.child.kill('SIGKILL')
    await node.ended()
  })
  const isReady = async () => (await fetch(`http://${address}/readyz`)).ok
  await eventually(isReady, { pollMs: 100 })
  rmSync(installed, { recursive: true })
  const response = await fetch(`http://${address}/api/definitions`)
  expect([response.status, await response.text()]).toEqual([503, expect.stringContaining('restart the node')])
  expect(await isReady()).toBe(true)
})
