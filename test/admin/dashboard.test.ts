/** Tests how a node serves the files of its dashboard. What the dashboard does is tested in test/dashboard. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import os from 'node:os'
import path from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { type AdminSource, createAdminHandler, Dashboard } from '../../node/admin/index.ts'
import { Access } from '../../node/auth/access.ts'

const browser = { accept: 'text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8' }
const folder = mkdtempSync(path.join(os.tmpdir(), 'meshmq-dashboard-'))
const server = createServer()
const ask = (file: string, headers: Record<string, string> = {}) =>
  fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}${file}`, { headers })

beforeAll(async () => {
  writeFileSync(path.join(folder, 'index.html'), '<script type="module" src="dashboard/dashboard-AB.js"></script>')
  writeFileSync(path.join(folder, 'dashboard-AB.js'), 'run()')
  writeFileSync(path.join(folder, 'notes.txt'), 'not for browsers')
  const options = { access: new Access(['t1']), dashboard: new Dashboard(folder) }
  server.on('request', createAdminHandler({} as AdminSource, options))
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
})

afterAll(() => {
  server.close()
  rmSync(folder, { recursive: true })
})

describe('the dashboard', () => {
  it('is served to browsers at /, without a login and with a policy that allows only its own files', async () => {
    const answer = await ask('/', browser)
    const { status, headers } = answer
    expect([status, headers.get('content-type'), headers.get('vary')]).toEqual([
      200,
      'text/html; charset=utf-8',
      'Accept, Accept-Encoding',
    ])
    expect(headers.get('content-security-policy')).toMatch(/^default-src 'none'; script-src 'self'; style-src 'self';/)
    expect(headers.get('content-security-policy')).not.toContain('unsafe')
    expect(await answer.text()).toContain('dashboard-AB.js')
    expect((await ask('/')).headers.get('content-type')).toBe('text/plain; charset=utf-8')
  })

  it('is revalidated, and sent only if it has changed', async () => {
    const { headers } = await ask('/', browser)
    expect(headers.get('cache-control')).toBe('no-cache')
    const again = await ask('/', { ...browser, 'if-none-match': headers.get('etag')! })
    expect([again.status, await again.text()]).toEqual([304, ''])
  })

  it('has files that browsers may cache indefinitely, and no others', async () => {
    const answer = await ask('/dashboard/dashboard-AB.js')
    expect([answer.status, answer.headers.get('content-type')]).toEqual([200, 'text/javascript; charset=utf-8'])
    expect(answer.headers.get('cache-control')).toContain('immutable')
    expect([answer.headers.get('content-encoding'), await answer.text()]).toEqual(['gzip', 'run()'])
    const plain = await ask('/dashboard/dashboard-AB.js', { 'accept-encoding': 'gzip;q=0, identity' })
    expect([plain.headers.get('content-encoding'), await plain.text()]).toEqual([null, 'run()'])
    for (const other of ['/dashboard/notes.txt', '/dashboard/dashboard-CD.js', '/dashboard/%2e%2e%2fpackage.json']) {
      expect([other, (await ask(other)).status]).toEqual([other, 404])
    }
  })
})
