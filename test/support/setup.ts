/** Runs before every test file. */
import { afterAll } from 'vitest'
import { stopTrackingContext } from '../../client/base/handler-context.ts'
import { overwriteReleasedBuffers } from '../../wire/collections/buffer-pool.ts'
// A module of its own is evaluated once for each process, and this file once for each test file.
import './equal-bytes.ts'
import { closeFileResources } from './per-file.ts'

overwriteReleasedBuffers()
afterAll(async () => {
  await closeFileResources()
  stopTrackingContext()
})
