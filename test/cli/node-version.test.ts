/** Tests that a Node that is too old gets a clear error. Otherwise it would fail with an obscure one. */
import { readFileSync } from 'node:fs'
import { transform } from 'esbuild'
import { expect, it } from 'vitest'
import { problemOfNode } from '../../node/cli/process/node-version.ts'
import { runCli } from './run-cli.ts'

const root = new URL('../../', import.meta.url)

it.each(['26.0.0', '26.15.1', '100.1.0', '27.0.0-nightly2027'])('Node %s is new enough', (version) => {
  expect(problemOfNode(version)).toBeUndefined()
})

it.each(['20.19.0', '24.16.0', '25.9.0', '8.0.0'])('Node %s is too old', (version) => {
  expect(problemOfNode(version)).toMatch(`needs Node 26 or later, this is Node ${version}:`)
})

it('the minimum version is that of package.json', () => {
  const { engines } = JSON.parse(readFileSync(new URL('package.json', root), 'utf8'))
  const least = engines.node.replace('>=', '')
  expect(problemOfNode(`${least}.0`)).toBeUndefined()
  expect(problemOfNode('0.0.0')).toContain(`Node ${least} or later`)
})

it.each([[['pub', 'a', 'b']], [['start']], [['dev', '--help']], [[]]])(
  'an old Node is reported whatever the arguments are: %j',
  async (args) => {
    const old = "Object.defineProperty(process, 'versions', { value: { ...process.versions, node: '18.20.4' } })"
    const environment = { NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(old)}` }
    const { code, stdout, stderr } = await runCli(args, { environment })
    expect([code, stdout]).toEqual([1, ''])
    expect(stderr).toMatch(/^meshmq: meshmq needs Node 26 or later, this is Node 18\.20\.4: [^\n]+\n$/)
  },
)

it.each(['main.ts', 'process/node-version.ts'])(
  '%s has no syntax that Node 18 cannot read, and imports nothing newer',
  async (file) => {
    const source = readFileSync(new URL(`node/cli/${file}`, root), 'utf8')
    const compile = (target: string) => transform(source, { loader: 'ts', target, format: 'esm' })
    expect((await compile('node14.8')).code).toBe((await compile('esnext')).code)
    expect([...source.matchAll(/^import .* from '(.*)'/gm)].map(([, from]) => from)).toEqual(
      file === 'main.ts' ? ['./process/node-version.ts'] : [],
    )
  },
)
