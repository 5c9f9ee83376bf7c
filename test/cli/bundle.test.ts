import { readdirSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { expect, it } from 'vitest'
import { program } from './run-cli.ts'

const folder = path.join(path.dirname(program), '..')
const read = (file: string) => readFileSync(path.join(folder, file), 'utf8')
const files = readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter((file) =>
  /^(bin|lib).*\.js\.map$/.test(file),
)
const sourcesOf = (map: string): string[] =>
  JSON.parse(read(map)).sources.map((source: string) => path.resolve(folder, path.dirname(map), source))
const packagesOf = (map: string) =>
  new Set(sourcesOf(map).flatMap((source) => /.*node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(source)?.[1] ?? []))

it('each file of the bundle ends with the license notice of each package in it', () => {
  for (const map of files) {
    const code = read(map.replace(/\.map$/, ''))
    for (const name of packagesOf(map)) expect(code.includes(`\n---\n\n${name} `), `${name} in ${map}`).toBe(true)
    expect(code.slice(-100)).toMatch(/\n\/\/# sourceMappingURL=\S+\n$/)
  }
  const map = files.find((each) => packagesOf(each).has('commander'))!
  expect(read(map.replace(/\.map$/, ''))).toContain(readFileSync('node_modules/commander/LICENSE', 'utf8').trim())
})

it('the bundle uses the installed ws, which `npm update` can replace', () => {
  expect(files.filter((map) => packagesOf(map).has('ws'))).toEqual([])
})

it('the command line, the libraries and the thread share one copy of the server', () => {
  const server = path.resolve('node/server.ts')
  expect(files.filter((map) => sourcesOf(map).includes(server))).toHaveLength(1)
})
