/** The codecs of all sections of a checkpoint. If a section of format/section.ts has none, this file does not compile. */

import { finishFlows, flowSections } from '../flows/checkpoint.ts'
import { protocolSections } from '../protocols.ts'
import { downtimeSections } from './downtime.ts'
import { exchangeSections } from './exchanges.ts'
import { Section } from './format/section.ts'
import { machineSections } from './machine.ts'
import { policySections } from './policies.ts'
import { publishIndexSections } from './publish-index.ts'
import { consumerSections } from './queues/consumers.ts'
import { dedupSections } from './queues/dedup-ids.ts'
import { jobIdSections } from './queues/job-ids.ts'
import { messageSections } from './queues/messages.ts'
import { finishQueues, queueSections } from './queues/queues.ts'
import { resultSections } from './queues/results.ts'
import type { Restoration } from './restore.ts'
import { scheduleSections } from './schedules.ts'
import { sessionSections } from './sessions.ts'
import { shareSections } from './shares.ts'
import { sharingSections } from './sharing.ts'
import { bucketSections } from './streams/bucket.ts'
import { streamGroupSections } from './streams/groups.ts'
import { streamKeySections } from './streams/keys.ts'
import { finishStreams, streamSections } from './streams/streams.ts'
import type { SectionCodec } from './table.ts'
import { finishUsers, userSections } from './users.ts'

/** The section `end` describes the checkpoint itself, so checkpoint.ts writes it and reader.ts reads it. */
const codecs: Record<Exclude<keyof typeof Section, 'end'>, SectionCodec> = {
  ...machineSections,
  ...userSections,
  ...sessionSections,
  ...publishIndexSections,
  ...queueSections,
  ...downtimeSections,
  ...consumerSections,
  ...messageSections,
  ...resultSections,
  ...flowSections,
  ...dedupSections,
  ...jobIdSections,
  ...exchangeSections,
  ...policySections,
  ...scheduleSections,
  ...streamSections,
  ...bucketSections,
  ...streamGroupSections,
  ...streamKeySections,
  ...shareSections,
  ...sharingSections,
  ...protocolSections,
}

/** The codecs by the numbers of their sections, in the stored order. */
export const sections: ReadonlyMap<Section, SectionCodec> = new Map(
  Object.entries(Section).flatMap(([name, section]) =>
    name === 'end' ? [] : [[section, codecs[name as keyof typeof codecs]]],
  ),
)

/** Completes a restore after the last section: rebuilds derived data such as totals, and checks its consistency. */
export function finishRestoration(restoration: Restoration): void {
  finishUsers(restoration)
  finishStreams(restoration)
  finishQueues(restoration)
  finishFlows(restoration)
}
