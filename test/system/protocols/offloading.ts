/** Clients that fill an offloading stream and copy it with a link, in the runs with an upgrade. */
import { runLink } from '../../../client/index.ts'
import type { SimulatedBucket } from '../../bucket/simulated.ts'
import { Violation } from '../../simulation/violation.ts'
import type { CheckContext } from '../final-checks/context.ts'
import type { History, Written } from './history.ts'
import { type Context, once, type Role } from './role.ts'
import { readWithSdk } from './sdk.ts'

export const OFFLOADED = 'archive'
const COPY = 'archive-copy'
/** A few messages of this size fill a segment. */
const BODY_BYTES = 4_000
/** The time in which a healed cluster must have written its first claim. */
const CLAIM_MS = 30_000

const isClaim = (key: string) => key.includes('/claim.')

export const offloadingWriter: Role = ({ sdk, history, name }) => {
  const declare = once(async () => {
    await sdk.stream(COPY).declare({ retention: 'forever' })
    await sdk.admin.setBucket('s3://acme/prod')
    await sdk.stream(OFFLOADED).declare({ retention: 'forever', segmentBytes: 16_384, offload: true })
  })
  return async () => {
    await declare()
    for (let i = 0; i < 3; i++) {
      const message = history.create(name, OFFLOADED, BODY_BYTES)
      const { offset } = await sdk.stream(OFFLOADED).append(OFFLOADED, message.body)
      history.confirm([message])
      history.place(message, offset!)
    }
  }
}

/** Each step is a new runner, which continues at the position of the one before. */
export const linkRunner: Role = (context) => async () => {
  if (context.history.confirmed(OFFLOADED).length > 0) await runLinkUntil(context, () => context.sleep(2_000))
}

async function runLinkUntil({ sdk }: Context, wait: () => Promise<void>): Promise<void> {
  const stop = new AbortController()
  const ended = runLink({ name: 'copy', from: sdk, stream: OFFLOADED, to: sdk, into: COPY, signal: stop.signal })
  await Promise.race([ended, wait()]).finally(() => stop.abort())
  await ended
}

/** On a healed cluster, the link must reach the end, and its destination must equal `source`. */
export async function checkLink(context: Context, source: readonly Written[]): Promise<void> {
  const { sdk, history, sleep } = context
  await runLinkUntil(context, async () => {
    while (((await sdk.admin.links())[0]?.copied ?? 0) < source.length) await sleep(500)
  })
  const copies = await readWithSdk(context, COPY)
  const [expected, found] = [source, copies].map((messages) => messages.map(({ id }) => id).join(' '))
  if (found !== expected)
    throw new Violation('a link copies each message once and in order', `${found}, not ${expected}`)
  history.counts.linkedMessages += copies.length
}

/** The folder that is in use has a claim, whichever release has led. */
export async function checkClaim(store: SimulatedBucket, history: History, { run }: CheckContext) {
  if (history.confirmed(OFFLOADED).length === 0) return
  const hasClaim = () => [...store.objects.keys()].some(isClaim)
  await run(CLAIM_MS, hasClaim)
  if (!hasClaim()) throw new Violation('a cluster claims its folder', [...store.objects.keys()].join(' '))
  history.counts.claimedFolders++
}
