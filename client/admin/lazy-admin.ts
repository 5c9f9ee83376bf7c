/** `client.admin` in browsers. It has the methods of `Admin`, whose code the first call loads. */
import { onAbort } from '../base/abort.ts'
import { endable, type WithEnd } from '../base/endable-iterator.ts'
import type { OnDemand } from '../base/on-demand.ts'
import type { Admin } from './admin.ts'
import type { BackupOptions } from './backup.ts'

/** The methods of `Admin` that return a promise. A test compares them with the class. */
const METHODS = `
  acceptObjectLoss addVirtualHost bucketStatus bullmqQueues checkBucket closeConnection cluster connections
  consumerGroups diffDefinitions exchanges exportDefinitions generateAccessKey group groups history importDefinitions
  limits links nodes policies problems protect protectedPatterns queueOverrides queuePage queues recordBackup redisKey
  redisKeys redisUsage removeLink removePolicy removeUser removeVirtualHost route seekGroup services setBucket setLimit
  setPolicy setQueues setResidentPrefixes setUser skipLink streams unprotect unsetQueues useOf users virtualHosts`

export function lazyAdmin(withAdmin: OnDemand<Admin>): Admin {
  async function* backup(options: BackupOptions | undefined, withEnd: WithEnd) {
    const ended = withEnd(undefined)
    const parts = await withAdmin(options, async (admin) => admin.backup(options))
    if (ended.aborted) return
    onAbort(ended, () => void parts.return())
    yield* parts
  }

  const methods: Record<string, unknown> = {
    backup: (options?: BackupOptions) => endable((withEnd) => backup(options, withEnd)),
  }
  for (const name of METHODS.trim().split(/\s+/)) {
    // The options of each method are its last argument.
    methods[name] = (...args: unknown[]) =>
      withAdmin(args.at(-1), (admin) => Reflect.get(admin, name).apply(admin, args))
  }
  return methods as unknown as Admin
}
