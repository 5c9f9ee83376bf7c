// @needs simulation
import { describe, expect, it } from 'vitest'
import { Section } from '../../node/machine/checkpoint/format/section.ts'
import { Machine } from '../../node/machine/index.ts'
import { setMemoryLevel } from '../../node/machine/lifecycle/memory-alarm.ts'
import { residentSections } from '../../node/machine/redis/resident/checkpoint.ts'
import { MACHINE_VERSION } from '../../wire/machine-version.ts'
import { ATTRIBUTE_BITS } from '../../wire/message/attributes.ts'
import { expectEqual } from '../support/equal.ts'
import { fc, fewRuns, hasAllRuns } from '../support/property.ts'
import { PRODUCER_SECTIONS, withProducers } from './kafka/producers/all-sections.ts'
import { Coverage } from './random/coverage.ts'
import { directedAt } from './random/directed.ts'
import { randomOf } from './random/log.ts'
import { MEMORY_SECTIONS, withMemoryAlarm, withoutMemoryAlarm } from './random/memory.ts'
import { overload } from './random/overload.ts'
import { applyOne, applyWithRestarts, logAndUpgrades, type Restart, restart } from './random/restarts.ts'
import { attributeValues } from './random/settings.ts'
import { REDIS_SECTIONS, withRedis } from './redis/all-sections.ts'
import { SHARING_SECTIONS, withReleasedSegment, withSharing } from './streams/all-sections.ts'
import { applyToBoth, applyWithFewComparisons } from './support/beside-model.ts'
import { bytesOf } from './support/checkpoints.ts'
import { expectStreamReferences } from './support/streams.ts'

/**
 * Logs are added in batches until they have reached everything, and each batch is directed at the cases that are still
 * missing. So a change of the machine needs no other seed. That search takes minutes, and runs only in the full check.
 */
const BATCH_LOGS = 3
const BATCHES_MAX = 250
const OVERLOADS_PER_BATCH_MAX = 3
/** The model knows which messages are left only after the entries at which it is compared, such as every eighth. */
const REFERENCES_EVERY = 16

const ADAPTER_SECTIONS = [
  ...PRODUCER_SECTIONS,
  ...REDIS_SECTIONS,
  Section.overruns,
  Section.pushCredits,
  Section.requeuedBytes,
  ...SHARING_SECTIONS,
  ...MEMORY_SECTIONS,
]
const withAdapters = (restart: Restart) =>
  withReleasedSegment(withRedis(withProducers(withSharing(withoutMemoryAlarm(restart)))))

// The search below is too long for CI, and cannot end if a section has no way into a checkpoint.
it('The state that is added for the adapters fills all their sections', () => {
  const machine = new Machine()
  machine.raise(MACHINE_VERSION)
  const added = withAdapters(restart(bytesOf(machine.checkpoint())))
  const names = Object.keys(residentSections) as (keyof typeof Section)[]
  const rare = [
    Section.lastBackup,
    Section.protectedPatterns,
    Section.userTrustRules,
    Section.senders,
    Section.allowances,
  ]
  const wanted = [...ADAPTER_SECTIONS, ...rare, ...names.map((name) => Section[name])]
  const withAlarm = new Set([...added.sections, ...withMemoryAlarm(added).sections])
  expect(wanted.filter((section) => !withAlarm.has(section))).toEqual([])
  const { sections } = overload(added)
  expect([...wanted, Section.held, Section.pendingPolicies].filter((section) => !sections.has(section))).toEqual([])
})

describe('random logs of all features together', () => {
  it('do on the machine what the model says, through upgrades and restarts, and reach every row of every table', async () => {
    const coverage = new Coverage()
    let checkpoints: Restart[] = []
    let isSearching = false
    // It changes only between batches, so that a log that has failed is the same while it is shrunk.
    let wanted: readonly string[] = []
    const property = fc.property(logAndUpgrades, (drawn) => {
      const { log, upgrades } = isSearching ? directedAt(wanted, drawn) : drawn
      const missingBefore = coverage.missing.size
      const applied = (isSearching ? applyWithFewComparisons : applyToBoth)(
        log,
        (machine, model, index) => {
          coverage.seeState(model)
          if (model.streams.length > 0 && index % REFERENCES_EVERY === 0) expectStreamReferences(machine, model)
        },
        upgrades,
      )
      coverage.seeLog(applied)
      // Restarts and comparisons of states take most of the time. So the search for the last cases does all of them only
      // for logs that add a case.
      const addsCase = coverage.missing.size < missingBefore
      if (isSearching && addsCase) applyToBoth(log, undefined, upgrades)
      if (isSearching && !addsCase && !coverage.lacksSectionPairs) return
      const restarts = applyWithRestarts(applied, randomOf(drawn.log))
      for (const each of restarts) coverage.seeCheckpoint(each)
      checkpoints.push(...restarts.filter(({ version }) => version >= 4))
    })
    // An overload takes as long as several logs, so it starts from those checkpoints where it adds most pairs of
    // sections.
    const overloadSome = () => {
      const gain = (each: Restart) =>
        coverage.gainWith(each, Section.held) +
        (each.version >= 6 ? coverage.gainWith(each, Section.pendingPolicies) : 0)
      for (let i = 0; i < OVERLOADS_PER_BATCH_MAX; i++) {
        const [best, ...others] = checkpoints.filter((each) => gain(each) > 0).sort((a, b) => gain(b) - gain(a))
        checkpoints = others
        if (best !== undefined) coverage.seeCheckpoint(overload(best.version >= 5 ? withAdapters(best) : best))
      }
    }
    // The model knows no producers and no keyspace, so they are added to checkpoints in the same way. An old version
    // cannot get all their sections, so a batch tries each section only once with each version.
    const produceSome = (fresh: readonly Restart[]) => {
      const tried = new Set<string>()
      for (const each of fresh.filter(({ version }) => version >= 5)) {
        const untried = [...each.sections].filter((section) => !tried.has(`${each.version} ${section}`))
        if (!ADAPTER_SECTIONS.some((section) => coverage.gainWith({ sections: untried }, section) > 0)) continue
        for (const section of untried) tried.add(`${each.version} ${section}`)
        coverage.seeCheckpoint(withMemoryAlarm(withAdapters(each)))
      }
    }
    const { seed = Date.now() } = fc.readConfigureGlobal()
    for (let batch = 0; batch <= BATCHES_MAX && coverage.missing.size > 0; batch++) {
      isSearching = batch > 0
      wanted = [...coverage.missing]
      const earlier = checkpoints.length
      await fc.assert(property, { numRuns: batch === 0 ? fewRuns(200) : BATCH_LOGS, seed: seed + batch })
      if (!hasAllRuns) return
      produceSome(checkpoints.slice(earlier))
      overloadSome()
    }
    expect([...coverage.missing]).toEqual([])
  }, 3_600_000)

  // The frames were drawn for a state without this alarm, so many of them no longer fit. They must do no harm.
  it('keep the invariants under a critical memory alarm, and do the same after restarts', async () => {
    const property = fc.property(logAndUpgrades, ({ log }) => {
      const applied = applyWithFewComparisons(log, undefined, [{ at: 1, version: MACHINE_VERSION }])
      const random = randomOf(log)
      const steady = new Machine()
      let restarted = new Machine()
      for (const i of applied.entries.keys()) {
        expectEqual(applyOne(applied, restarted, i), applyOne(applied, steady, i))
        if (random.chance(0.1)) restarted = restart(bytesOf(restarted.checkpoint())).machine
        const level =
          i > applied.entries.length / 3 ? random.maybe(0.1, 'critical', 'critical', 'high', 'none') : undefined
        if (level !== undefined)
          for (const each of [steady, restarted]) each.inspect((state) => setMemoryLevel(state, 'n9', level))
      }
      expect(restarted.stateHash()).toBe(steady.stateHash())
    })
    await fc.assert(property, { numRuns: fewRuns(100) })
  }, 1_800_000)

  it('have a row for each attribute that a frame can hold', () => {
    expect(2 ** Object.keys(attributeValues).length - 1).toBe(ATTRIBUTE_BITS)
  })
})
