/** The bugs that the simulated operator must detect. A worker applies them, and changes no file. */
import { type Mutation, mutate, type Patch } from '../../simulation/mutation.ts'
import { ignoreDialingMembers } from '../empty-founders.ts'
import { ignoreDeadlines } from '../purger.ts'

const FOLDER = 'node/bucket/claims/folder.ts'
const NOTICES = 'node/bucket/claims/notices.ts'
const NEXT_PAGE = 'client/link/next-page.ts'
const CYCLES = 'client/link/cycle-filter.ts'

const OUR_STORE = 'the store is ours if it has our last claim'
const ONE_WRITER = 'a folder has one writer'
const VERDICTS = 'a verdict is state'
const TOOLS = 'a tool says what it did not check'
const PROGRESS = 'reads make progress'
const IDENTITY = 'a link records the identity of both streams'
const RETURNS = 'a message that the cluster has lost comes back'
const GAPS = 'what the source removed before it was copied is a gap, and nothing else is'
const AFTER_CHILDREN = 'no parent runs before its children have completed'
const ONCE = 'no stream gets a message both from its own link and by its bindings'

/** The objects of a run are far smaller than the real cache. The recorded seeds pass with this change alone. */
const tinyCache: Patch = ['node/bucket/cache.ts', 'CACHE_BYTES = 64 * 1024 * 1024', 'CACHE_BYTES = 4096']

export const mutations: readonly Mutation[] = [
  mutate('take any store for ours', OUR_STORE, [FOLDER, ' && claims.some(({ index }) => index >= last.index)', '']),
  mutate('take an old copy of the bucket for ours', OUR_STORE, [FOLDER, 'index >= last.index', 'index >= 0']),
  mutate('name no endpoint in the alarm', OUR_STORE, [FOLDER, 'store(name).endpoint?.() ?? ', '']),
  mutate('set an empty bucket', 'bucket set accepts only a bucket with our claims or objects', [
    'node/bucket/claims/claim-bucket.ts',
    '&& !acceptsMissing)',
    '&& false)',
  ]),
  mutate('refuse a replica', 'bucket set accepts a replica', [
    'node/machine/commands/streams/bucket.ts',
    '(claim === undefined || address.prefix !== bucket.prefix)',
    'true',
  ]),
  mutate('refuse a bucket whose claims were deleted', 'bucket set recovers from deleted claims', [
    'node/bucket/claims/claim-bucket.ts',
    'missing.length === expected.length && ',
    '',
  ]),
  mutate('overlook a twin', ONE_WRITER, [FOLDER, 'isShared: own.length < claims.length', 'isShared: false']),
  mutate(
    'let a follower move without catching up',
    'a follower that lags sees no twin',
    [FOLDER, '  await catchUp()\n', ''],
    [
      'node/bucket/claims/claimer.ts',
      'if (!isLeader() && clock.now() - this.#unownedSinceMs < TAKEOVER_MS) return',
      '',
    ],
  ),
  mutate("take a former leader's claim for a twin's", 'a former leader is no twin', [
    FOLDER,
    'terms, machine.bucket.current?.claim)',
    'terms.slice(-1), undefined)',
  ]),
  mutate('write no notice', ONE_WRITER, [NOTICES, 'await store().put(key, [Buffer.from(key)], signal)', '']),
  mutate('ignore notices', ONE_WRITER, [NOTICES, 'else borrowers.push(', 'else void (']),
  mutate('keep a verdict on one node', VERDICTS, ['node/bucket/checks/verdicts.ts', 'of [true, false]', 'of [false]']),
  mutate('never end an accepted loss', VERDICTS, [
    'node/machine/apply/offloading.ts',
    'if (found === undefined || isFaulty',
    'if (found === undefined || found.object.isLost || isFaulty',
  ]),
  mutate('read only the ends before an eviction', 'a node verifies the whole object before it removes its copy', [
    'node/bucket/evictor.ts',
    "verify(segment, 'checksums')",
    "verify(segment, 'ends')",
  ]),
  mutate('read only the ends in a full check', TOOLS, [
    'node/bucket/checks/check.ts',
    "full || isLost ? 'full' : 'ends'",
    "'ends'",
  ]),
  mutate('refer to a missing object', TOOLS, [
    'node/bucket/checks/references.ts',
    'others)) faulty.add(name)',
    'others)) void name',
  ]),
  mutate('name no missing messages of a backup', TOOLS, [
    'node/backup/contents.ts',
    'missingMessages: missing.ranges',
    'missingMessages: []',
  ]),
  mutate('drop evicted segments in a rescue', TOOLS, [
    'node/backup/stopped-node.ts',
    'refers: elsewhere.length > 0',
    'refers: false',
  ]),
  mutate("leave Kafka's readers at an accepted loss", 'an accepted loss frees all readers', [
    'node/adapters/kafka/partitions/records.ts',
    'if (page.isLossAccepted) return',
    'if (false) return',
  ]),
  mutate("leave Redis's readers at an accepted loss", 'an accepted loss frees all readers', [
    'node/gateway/reads/partition-reader.ts',
    "if (!('ranges' in read) && this.isLossAccepted(segment))",
    'if (false)',
  ]),
  mutate(
    'evict a block that a reader waits for',
    PROGRESS,
    tinyCache,
    ['node/bucket/cache.ts', '  pin(sizes: Sizes): void {', '  pin(sizes: Sizes): void {\n    return'],
    ['node/bucket/cache.ts', '  unpin(sizes: Sizes): void {', '  unpin(sizes: Sizes): void {\n    return'],
  ),
  mutate("read a Redis group's entries again after it has moved", PROGRESS, tinyCache, [
    'node/gateway/redis/loaded-entries.ts',
    'return entries.length === count ? entries : undefined',
    'return undefined',
  ]),
  mutate('continue into a destination that was created again', IDENTITY, [
    'client/link/checks.ts',
    '|| destination === destinationOf(to)) return',
    '|| true) return',
  ]),
  mutate('overlook that a source was created again', IDENTITY, [
    'client/link/checks.ts',
    'if (source !== sourceOf(state)) throw',
    'if (false) throw',
  ]),
  mutate('continue from a source that was rolled back', IDENTITY, [
    'client/link/checks.ts',
    'if (includesPoint(state.terms, seen)) return',
    'if (true) return',
  ]),
  mutate('copy nothing back into a new stream', RETURNS, [
    CYCLES,
    'isOtherStream = streamIdOf(identity) !== streamIdOf(to.identity)',
    'isOtherStream = false',
  ]),
  mutate('copy nothing back into a restored cluster', RETURNS, [
    CYCLES,
    '!wasStored) return false',
    '!wasStored) return true',
  ]),
  mutate('copy half a transaction back', RETURNS, [CYCLES, 'if (wasConfirmed || origin', 'if (wasStored || origin']),
  mutate('let maxHops filter a return', RETURNS, [CYCLES, ' && returnsTo !== hops[0]', '']),
  mutate('let a returning copy follow bindings', 'a returning copy follows no bindings', [
    'client/link/copy.ts',
    'refills || returnsTo ? 1 : undefined',
    'refills ? 1 : undefined',
  ]),
  mutate('pass over a gap', GAPS, [NEXT_PAGE, '    if (!value.skipsGaps) {', '    if (false) {']),
  mutate('take aborted records for a gap', GAPS, [
    NEXT_PAGE,
    'if (page.gap === undefined) return',
    `if (page.ranges.some(([, at], i, all) => at > (i ? all[i - 1][1] + all[i - 1][2] : offsets[0]) + 1)) throw gap('records')
    if (page.gap === undefined) return`,
  ]),
  mutate('pass over a trim of a compacted topic', GAPS, [
    'node/machine/queries/streams/keys.ts',
    'cursor.keepsTombstones ? each.missedFrom(from) > 0 :',
    'false ? false :',
  ]),
  mutate("give a linked stream another link's copies", ONCE, [
    'node/machine/routing/append.ts',
    'stream === target || !isLinked(stream)',
    'true',
  ]),
  mutate(
    'accept a link whose messages are there already',
    ONCE,
    ['client/link/duplicates.ts', 'if (copy === undefined) continue', 'if (true) continue'],
    ['client/link/arrived-messages.ts', 'place[4] === streamIdOf(to.identity) && ', ''],
  ),
  mutate('run a returned parent whose child stays failed', AFTER_CHILDREN, [
    'node/machine/flows/parents.ts',
    'state.rules.resumesFlows && !job.continues',
    'false',
  ]),
  mutate('let a moved parent overtake its child', AFTER_CHILDREN, [
    'node/machine/flows/returns.ts',
    '(isMove && !resumesFlows)',
    'isMove',
  ]),
  mutate('retry a cancelled job', 'a flow ends when it is cancelled', [
    'node/machine/flows/parents.ts',
    'job.isCancelled = true',
    'job.isCancelled = false',
  ]),
  ignoreDeadlines,
  ignoreDialingMembers,
]
