/** Runs before every test file. */
import process from 'node:process'
import { afterAll } from 'vitest'
import { stopTrackingContext } from '../../client/base/handler-context.ts'
import { overwriteReleasedBuffers } from '../../wire/collections/buffer-pool.ts'
// A module of its own is evaluated once for each process, and this file once for each test file.
import './equal-bytes.ts'
import { closeFileResources } from './per-file.ts'

// Each test's cluster is new, so its founders need not wait for the members of an earlier one.
process.env.MESHMQ_BOOTSTRAP_AT_ONCE = '1'
overwriteReleasedBuffers()
afterAll(async () => {
  await closeFileResources()
  stopTrackingContext()
})
