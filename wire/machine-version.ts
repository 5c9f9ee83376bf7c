/**
 * Versions of the replicated machine. Each number stands for the rules by which entries are applied. The version in
 * effect is part of the replicated state. So old entries are always applied by the rules of their time, and nodes of
 * different releases agree. Every change of these rules gets a new number.
 */

/**
 * The oldest version under which a cluster serves: that of the previous release. Only the state machine and the readers
 * of stored formats know older ones.
 */
export const MACHINE_VERSION_MIN = 10
/** The version of a log that names none. */
export const FIRST_MACHINE_VERSION = 3
/** The newest version that this release supports. */
export const MACHINE_VERSION = 11
