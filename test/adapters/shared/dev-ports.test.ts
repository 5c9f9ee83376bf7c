/** Which adapters `meshmq dev` opens, and on which ports. */
import { beforeEach, expect, it } from 'vitest'
import type { AdapterList } from '../../../node/adapters/shared/adapter.ts'
import { chooseAdapterPorts, DEFAULT_PORT } from '../../../node/cli/local/dev-ports.ts'
import { freePortRow } from '../../support/place.ts'
import { lineAdapter } from './line-adapter.ts'

let free: number
let adapters: AdapterList

beforeEach(async () => {
  free = await freePortRow(6)
  adapters = { usual: { ...lineAdapter(free), isDevDefault: true }, line: lineAdapter(free + 2) }
})

async function choose(flags: object): Promise<Record<string, number>> {
  return Object.fromEntries(await chooseAdapterPorts({ nodes: 2, port: DEFAULT_PORT, ...flags }, adapters))
}

it('opens only the default adapter without flags, and none if the cluster has another port', async () => {
  expect(await choose({})).toEqual({ usual: free })
  expect(await choose({ port: free + 4 })).toEqual({})
})

it('opens the adapters that flags request', async () => {
  expect(await choose({ line: true })).toEqual({ usual: free, line: free + 2 })
  expect(await choose({ line: true, linePort: free + 4 })).toEqual({ usual: free, line: free + 4 })
  expect(await choose({ port: free + 4, usual: true })).toEqual({ usual: free })
})

it('rejects port ranges that overlap', async () => {
  const error = `port ${free + 3} would be used twice: choose others with --line-port`
  await expect(choose({ port: free + 3, line: true })).rejects.toThrow(error)
  await expect(choose({ usualPort: free + 3, line: true })).rejects.toThrow(error)
})
