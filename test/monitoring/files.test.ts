import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { compile } from '../support/compile.ts'
import { monitoringFiles, scrapeNode } from './scrape.ts'

it('the rules and the dashboard name only metrics and labels that a node has', async () => {
  const scrape = await scrapeNode()
  const labels = new Map<string, Set<string>>()
  for (const [, name, given = ''] of scrape.matchAll(/^(\w+)(?:\{(.*)\})? \S+$/gm)) {
    const known = labels.get(name!) ?? new Set(['job', 'instance'])
    for (const [, label] of given.matchAll(/(\w+)="/g)) known.add(label!)
    labels.set(name!, known)
  }
  for (const [file, text] of Object.entries(monitoringFiles)) {
    const used = [...text.replaceAll('\\"', '"').matchAll(/\b((?:meshmq|process|nodejs)_\w+)(?:\{([^}]*)\})?/g)]
    expect(used.length).toBeGreaterThan(20)
    for (const [, name, matchers = ''] of used) {
      expect([...labels.keys()], `${file} names ${name}`).toContain(name)
      for (const [, label] of matchers.matchAll(/(\w+)[=!]/g)) {
        expect([...labels.get(name!)!], `${file} asks ${name} for ${label}`).toContain(label)
      }
    }
  }
})

it('the dashboard has only fields and options that Grafana knows, with values of their types', async () => {
  const text = monitoringFiles['grafana-dashboard.json']!
  const { panels } = JSON.parse(text) as { panels: { type: string; options?: object }[] }
  const optionsOf: Record<string, string> = { stat: 'StatPanelCfg', timeseries: 'TimeSeriesPanelCfg' }
  const lines = [
    // Grafana's types have enumerations where JSON has their values. Options that are absent have defaults.
    `type Json<T> = T extends string ? \`\${T}\` : T extends number ? (\`\${T}\` extends \`\${infer N extends number}\` ? N : T)
      : T extends object ? { [K in keyof T]: Json<T[K]> } : T`,
    'type Some<T> = T extends readonly unknown[] ? T : T extends object ? { [K in keyof T]?: Some<T[K]> } : T',
    `export const dashboard: Json<import('@grafana/schema').Dashboard> = ${text}`,
    ...panels.flatMap(({ type, options }, i) => {
      if (type === 'row') return []
      const file = `@grafana/schema/dist/esm/raw/composable/${type}/panelcfg/x/${optionsOf[type]}_types.gen`
      return `export const options${i}: Some<Json<import('${file}').Options>> = ${JSON.stringify(options)}`
    }),
  ]
  expect(await compile(lines.join('\n'))).toBe('')
  const misspelled = lines.join('\n').replace('"gridPos"', '"gridPso"').replaceAll('"calcs"', '"calc"')
  expect(await compile(misspelled)).toMatch(/gridPso.*calc/s)
})

it('the page about monitoring says what to do about each alert, and about no other', () => {
  const page = readFileSync(new URL('../../docs/operations/monitoring.md', import.meta.url), 'utf8')
  const alerts = [...monitoringFiles['alerts.yml']!.matchAll(/- alert: (\w+)/g)].map(([, name]) => name)
  const documented = [...page.matchAll(/`(Meshmq\w+)`/g)].map(([, name]) => name)
  expect(documented.sort()).toEqual(alerts.sort())
})
