/** Wraps an object store, to count its calls and bytes for the metrics and to notice its failures. */

import { lengthOfParts } from '../../wire/collections/byte-parts.ts'
import type { StoreCounts } from '../../wire/model/management/bucket.ts'
import type { ObjectStore } from './store.ts'

export function countedStore(store: ObjectStore, counts: StoreCounts, onError: () => void): ObjectStore {
  const counted = <Result>(call: Promise<Result>): Promise<Result> => {
    counts.requests++
    return call.catch((error: unknown) => {
      counts.errors++
      onError()
      throw error
    })
  }
  return {
    async put(key, parts, signal) {
      await counted(store.put(key, parts, signal))
      counts.uploadedBytes += lengthOfParts(parts)
    },
    async get(...request) {
      const bytes = await counted(store.get(...request))
      counts.downloadedBytes += bytes.length
      return bytes
    },
    copy: (...request) => counted(store.copy(...request)),
    delete: (...request) => counted(store.delete(...request)),
    list: (...request) => store.list(...request),
    endpoint: () => store.endpoint?.(),
  }
}
