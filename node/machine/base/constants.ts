/**
 * Constants of the machine version: whatever apply reads and wire/limits.ts does not hold. Changing one of them is a new machine
 * version, since replicas that disagree would diverge (traps 31, 32).
 */

/**
 * Messages, sessions or queues that continuations and timers may touch in one entry before the rest waits for the next one. One
 * unit of work (the open deliveries of one consumer) may overrun it.
 */
export const WORK_PER_ENTRY_MAX = 16_384

/**
 * What one run of a timer may touch of work that can go on later, since machine version 4. So several such timers have a turn in each entry. As many
 * receives may end in one entry.
 */
export const TIMER_RUN_MAX = 4096

/**
 * Ways to queues that the publishes of one entry may take: each run of messages of one topic takes one to each queue that it reaches, and finding
 * the way of a topic takes as many as it looks at. The run that reaches the bound may overrun it.
 */
export const ROUTING_PER_ENTRY_MAX = 1_048_576

/**
 * What the dead letters that one entry publishes again may cost, counted as for publishes. The run that reaches the bound may
 * overrun it, and later ones wait for the next entries.
 */
export const DEAD_LETTER_ROUTING_PER_ENTRY_MAX = 131_072

/**
 * Queues, keys, consumers and bindings that the commands of one entry may walk through. The command that reaches the bound
 * may overrun it, by one walk.
 */
export const COMMAND_WORK_PER_ENTRY_MAX = 131_072

/** What it counts to apply changed settings to one queue: about as much time as to walk past this many. */
export const SETTINGS_WORK = 8

/** Deliveries that one entry may cause. What is left is assigned by the next entries. */
export const ASSIGNMENTS_PER_ENTRY_MAX = 32_768

/**
 * Rows of open deliveries that a settle frame may walk beyond those its session has open. Only a frame that names the same
 * deliveries again and again gets there.
 */
export const SETTLE_ROWS_EXTRA_MAX = 1_048_576

/** Distinct nodes whose boots are remembered: far above any cluster. */
export const NODES_MAX = 1024

/**
 * Openings of sessions that a boot is remembered by: far above those whose commands can still be on the way, since each waits for
 * a client's socket.
 */
export const OPENINGS_REMEMBERED_MAX = 4096

/** Outcomes that a session may keep when all together keep as many as they may. */
export const OUTCOMES_RESERVED = 16

/**
 * Topics whose routes are remembered (not state: no result depends on it), and queues or listeners that these hold together. A
 * topic takes about 200 bytes.
 */
export const ROUTES_CACHED_MAX = 65_536
export const ROUTE_ITEMS_CACHED_MAX = 1_048_576

/** Characters of an exchange with its keys whose route is remembered. */
export const PLACE_CHARS_CACHED_MAX = 1024

/** What a delivery's attempt counter can tell (u16 on the wire); it stops there. */
export const ATTEMPTS_MAX = 65_535

/**
 * From this attempt on, the timeout of a consumer's oldest delivery is a failure even if no handler was reported to have
 * started it. So a message that never reaches a handler, or whose reports are always lost, still reaches `maxAttempts`.
 */
export const UNSTARTED_ATTEMPTS_MAX = 20

/** A message that has failed this often in a queue without `maxAttempts` is reported: it may fail for ever. */
export const FAILURES_REPORTED = 20

/** In how many ways a message can have died, by queue and reason, before the oldest one but the first is forgotten. */
export const DEATHS_KEPT_MAX = 64

/** The maximum number of copies of a dead letter that is republished repeatedly, with no rejection in between. */
export const DEAD_LETTER_COPIES_MAX = 256

/** Redrives that are under way or remembered. */
export const REDRIVES_MAX = 100
