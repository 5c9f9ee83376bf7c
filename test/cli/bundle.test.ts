import { readdirSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { expect, it } from 'vitest'
import { program } from './run-cli.ts'

const folder = path.dirname(program)
const sources = readdirSync(folder)
  .filter((file) => file.endsWith('.js.map'))
  .flatMap((file) => JSON.parse(readFileSync(path.join(folder, file), 'utf8')).sources as string[])
const packages = new Set(sources.flatMap((source) => /.*node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(source)?.[1] ?? []))

it('the bundled command line has the license notice of each package in it', () => {
  const code = readFileSync(program, 'utf8')
  expect(packages).toContain('commander')
  for (const name of packages) expect(code).toContain(`\n---\n\n${name} `)
  expect(code).toContain(readFileSync('node_modules/commander/LICENSE', 'utf8').trim())
  expect(code).toMatch(/\n\/\/# sourceMappingURL=\S+\n$/)
})

it('the bundled command line uses the installed ws, which `npm update` can replace', () => {
  expect(packages).not.toContain('ws')
})
