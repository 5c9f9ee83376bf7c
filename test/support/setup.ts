/** Runs before every test file. */
import { overwriteReleasedBuffers } from '../../wire/collections/buffer-pool.ts'

overwriteReleasedBuffers()
