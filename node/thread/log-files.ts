/**
 * The files of an embedded node's log. All threads of a process share libuv's pool, so a host that fills it with hashes
 * or DNS lookups would delay every confirm. Here a small thread makes the system calls that an append can wait for,
 * including those that begin a new segment. Reads and deletions stay in the pool, so that they delay no append.
 */
import { Worker } from 'node:worker_threads'
import type { Files } from '../storage/files/files.ts'
import { filesOn, type SystemCalls } from '../storage/files/node-files.ts'
import { Semaphore } from '../storage/log/semaphore.ts'
import { Calls } from './calls.ts'
import type { Result } from './messages.ts'

/** Bytes are copied into a shared buffer of this size. A larger write is a partial one, which its caller continues. */
const BUFFER_BYTES = 4 * 1024 * 1024

/** The thread's code is text, so that it needs no file, and loads nothing but Node's own modules. */
const CODE = `
const fs = process.getBuiltinModule('node:fs')
const { parentPort, workerData: buffer } = process.getBuiltinModule('node:worker_threads')
const own = {
  write: (descriptor, bytes, position) => fs.writeSync(descriptor, buffer, 0, bytes, position),
  size: (descriptor) => fs.fstatSync(descriptor).size,
  statfs: (path) => {
    const { type, bsize, frsize, bavail } = fs.statfsSync(path)
    return { type, bsize, frsize, bavail }
  },
}
parentPort.on('message', ([call, name, values]) => {
  try {
    parentPort.postMessage({ call, value: (own[name] ?? fs[name + 'Sync'])(...values) })
  } catch (error) {
    parentPort.postMessage({ call, error: { ...error, message: error.message } })
  }
})`

/** The thread ends with the one that calls this function. */
export function startLogFiles(): Files {
  const buffer = new Uint8Array(new SharedArrayBuffer(BUFFER_BYTES))
  const resourceLimits = { maxYoungGenerationSizeMb: 2 }
  const worker = new Worker(CODE, { eval: true, name: 'meshmq log', workerData: buffer, resourceLimits })
  const calls = new Calls()
  worker.on('message', (result: Result) => calls.answered(result))
  worker.on('error', (error) => calls.end(error))
  const remote =
    <T>(name: string) =>
    (...values: unknown[]) =>
      calls
        .make((call) => worker.postMessage([call, name, values]))
        .catch((error: Error) => Promise.reject(Object.assign(new Error(error.message), error))) as Promise<T>
  const write = remote<number>('write')
  const bufferUse = new Semaphore(1)
  const writev: SystemCalls['writev'] = (descriptor, parts, position) =>
    bufferUse.run(() => {
      let bytes = 0
      for (const part of parts) {
        const fitting = part.length <= BUFFER_BYTES - bytes ? part : part.subarray(0, BUFFER_BYTES - bytes)
        buffer.set(fitting, bytes)
        bytes += fitting.length
      }
      return write(descriptor, bytes, position)
    })
  return filesOn({
    writev,
    open: remote('open'),
    close: remote('close'),
    fsync: remote('fsync'),
    fdatasync: remote('fdatasync'),
    size: remote('size'),
    rename: remote('rename'),
    statfs: remote('statfs'),
  })
}
