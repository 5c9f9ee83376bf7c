import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import { growthPercent } from '../../node/cli/process/heap-headroom.ts'
import { typeScriptFlags } from '../support/typescript-flags.ts'

const source = new URL('../../node/cli/process/heap-headroom.ts', import.meta.url).href

it('A small heap may grow by about 48 MiB, and V8 decides about a large one', () => {
  const percents = [12, 24, 48, 96, 225, 4_000].map((mebibytes) => growthPercent(mebibytes * 2 ** 20))
  expect(percents).toEqual([300, 200, 100, 50, 0, 0])
})

it.each([
  { version: '20.19.0', flags: [], isSet: true },
  { version: '24.1.0', flags: [], isSet: true },
  { version: '22.12.0', flags: [], isSet: false },
  { version: '26.0.0', flags: [], isSet: false },
  { version: '200.0.0', flags: [], isSet: false },
  { version: '20.19.0', flags: ['--heap-growing-percent=70'], isSet: false },
])('The V8 flag on Node $version with the flags $flags is set: $isSet', async ({ version, flags, isSet }) => {
  // The version tag includes a hash of V8's flags, so it shows whether one of them has changed.
  const program = `
    import { cachedDataVersionTag } from 'node:v8'
    import { keepHeapHeadroom } from '${source}'
    Object.defineProperty(process, 'versions', { value: { ...process.versions, node: '${version}' } })
    const before = cachedDataVersionTag()
    keepHeapHeadroom()
    console.log(cachedDataVersionTag() !== before)`
  const args = [...flags, ...typeScriptFlags, '--input-type=module', '--eval', program]
  expect((await promisify(execFile)(process.execPath, args)).stdout).toBe(`${isSet}\n`)
})
