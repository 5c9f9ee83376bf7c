/**
 * The metrics of the links into this cluster. They are read from each link's stored record, so they remain available
 * when the process that runs the link has stopped.
 */
import type { Registry } from 'prom-client'
import { decodeBody, decodeMessage } from '../../../wire/message/message.ts'
import { LINKS_MAX, type LinkStats, linkStatsOf } from '../../../wire/model/links/link.ts'
import { systemClock } from '../../base/clock.ts'
import type { LinkSource } from '../source.ts'
import { addCounters, addGauges, type Sample } from './series.ts'

/**
 * The time limit for reading the stored records of links during a scrape. Records that take longer, for example because
 * the disk hangs, are omitted.
 */
const READ_MS_MAX = 3_000

export async function addLinks(registry: Registry, source: LinkSource): Promise<void> {
  const links = await readLinks(source)
  const samples = (value: (link: LinkStats) => number) =>
    links.map((each): Sample => [{ link: each.link, stream: each.into }, value(each)])
  const gauge = (name: string, help: string, value: (link: LinkStats) => number) =>
    addGauges(registry, `meshmq_link_${name}`, help, samples(value))
  const counter = (name: 'copied' | 'skipped' | 'filtered', help: string) =>
    addCounters(
      registry,
      `meshmq_link_${name}_total`,
      help,
      samples((link) => link[name]),
    )
  gauge('lag_messages', 'Offsets that the link has still to copy', ({ lag }) => lag)
  gauge('lag_seconds', 'How far the copy is behind its source', ({ lagMs }) => lagMs / 1_000)
  gauge('running', '1 unless the link has stopped or no runner makes progress', ({ state }) =>
    Number(state === 'running'),
  )
  counter('copied', 'Messages that the link has copied')
  counter('skipped', 'Offsets that a skip or a reset has passed over')
  counter('filtered', 'Messages that were not copied because of a cycle or maxHops')
}

function readLinks({ names, read, nowMs }: LinkSource): Promise<LinkStats[]> {
  return new Promise((resolve) => {
    const links: LinkStats[] = []
    const left = names.slice(0, LINKS_MAX)
    const end = () => {
      left.length = 0
      cancel()
      resolve([...links])
    }
    const cancel = systemClock.setTimer(READ_MS_MAX, end)
    const readAll = async () => {
      for (const name of left) {
        // A link's record that is lost or cannot be decoded is skipped, so that it does not fail the scrape.
        const stats = await read(name)
          .then(
            (stored) =>
              stored && linkStatsOf(name, decodeBody(decodeMessage(stored.message).body), stored.wallMs, nowMs),
          )
          .catch(() => undefined)
        if (stats) links.push(stats)
      }
    }
    void readAll().then(end)
  })
}
