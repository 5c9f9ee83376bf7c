/** Runs before every test file. */
import { afterAll } from 'vitest'
import { overwriteReleasedBuffers } from '../../wire/collections/buffer-pool.ts'
import { closeFileResources } from './per-file.ts'

overwriteReleasedBuffers()
afterAll(closeFileResources)
