/** Builds the SDK for browsers from the sources, and bundles it as a page's bundler does. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { pathToFileURL } from 'node:url'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { bundleSdk } from '../../scripts/bundle-browser.js'
import { CONTRACTS_BYTES_MAX, PAGE_BYTES_MAX, pageSizes } from '../../scripts/page-size.ts'
import { encode } from '../../wire/values/msgpack.ts'
import { fc, runs } from '../support/property.ts'

let dist: string
let sizes: Awaited<ReturnType<typeof pageSizes>>

beforeAll(async () => {
  dist = mkdtempSync(path.join(os.tmpdir(), 'meshmq-page-size-'))
  writeFileSync(path.join(dist, 'package.json'), '{ "type": "module", "sideEffects": false }')
  await bundleSdk(dist)
  sizes = await pageSizes('./browser/client/browser.js', dist)
}, 120_000)
afterAll(() => rmSync(dist, { recursive: true }))

it("a page's first download has none of the code that client/operations.ts loads later", () => {
  const later = /client\/(admin\/(?!lazy-admin)|schedule\/|queue\/(redrive|purge-dead-letters|resume-flow)\.)/
  expect(sizes.page.modules).toContain('browser/client/session.js')
  expect(sizes.page.modules.filter((module) => later.test(module))).toEqual([])
})

it('a page and a file of contracts stay within the sizes that the manual states', () => {
  expect(sizes.page.bytes).toBeLessThanOrEqual(PAGE_BYTES_MAX)
  expect(sizes.contracts.bytes).toBeLessThanOrEqual(CONTRACTS_BYTES_MAX)
})

it('msgpackr writes the same bytes without its decoder', async () => {
  const inPages = await import(pathToFileURL(path.join(dist, 'browser/wire/values/msgpack.js')).href)
  const values = fc.anything({ withTypedArray: true, withDate: true, withMap: true, withSet: true })
  await fc.assert(
    fc.property(values, (value) => void expect([...inPages.encode(value)]).toEqual([...encode(value)])),
    { numRuns: runs(3_000) },
  )
})
