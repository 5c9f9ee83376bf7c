import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { afterAll, describe, expect, it } from 'vitest'
import { monitoringFiles, scrapeNode } from '../monitoring/scrape.ts'

const root = path.resolve(import.meta.dirname, '../..')

const folder = mkdtempSync(path.join(tmpdir(), 'meshmq-rules-'))
afterAll(() => rmSync(folder, { recursive: true, force: true }))

/** Returns the exit code and all output. */
function promtool(args: readonly string[], input = ''): [number | null, string] {
  const { status, stdout, stderr, error } = spawnSync('promtool', args, { cwd: root, input, encoding: 'utf8' })
  if (error !== undefined) throw error
  return [status, stdout + stderr]
}

describe('promtool', () => {
  it('accepts the alert rules, and each of them fires when it should', () => {
    expect(promtool(['check', 'rules', 'monitoring/alerts.yml'])).toEqual([0, expect.stringContaining('SUCCESS')])
    expect(promtool(['test', 'rules', 'test/programs/alerts.test.yml'])).toEqual([
      0,
      expect.stringContaining('SUCCESS'),
    ])
  })

  it('can parse every query of the dashboard', () => {
    const expressions: string[] = []
    JSON.parse(monitoringFiles['grafana-dashboard.json']!, (key, value) => {
      if (key === 'expr') expressions.push(value.replaceAll('$__rate_interval', '5m'))
      return value
    })
    expect(expressions.length).toBeGreaterThan(30)
    const rules = expressions.map((expr, i) => ({ record: `panel_${i}`, expr }))
    const file = path.join(folder, 'dashboard.yml')
    // YAML includes JSON.
    writeFileSync(file, JSON.stringify({ groups: [{ name: 'dashboard', rules }] }))
    expect(promtool(['check', 'rules', file])).toEqual([0, expect.stringContaining(`${rules.length} rules found`)])
  })

  it('tests every alert', () => {
    const tests = readFileSync(path.join(root, 'test/programs/alerts.test.yml'), 'utf8')
    const alerts = [...monitoringFiles['alerts.yml']!.matchAll(/- alert: (\w+)/g)].map(([, name]) => name!)
    expect(alerts.length).toBeGreaterThan(15)
    expect(alerts.filter((name) => !tests.includes(`alertname: ${name}\n`))).toEqual([])
  })

  it('finds nothing wrong with the metrics of a node', async () => {
    expect(promtool(['check', 'metrics'], await scrapeNode())).toEqual([0, ''])
  })
})
