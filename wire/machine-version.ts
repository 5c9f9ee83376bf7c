/**
 * Versions of the replicated machine. Each number stands for the rules by which entries are applied. The version in
 * force is part of the replicated state. So old entries are always applied by the rules of their time, and nodes with
 * different programs agree. Every change of these rules gets a new number.
 */

/** The rules of a cluster whose version was never raised, and of programs that do not say which rules they know. */
export const FIRST_MACHINE_VERSION = 3
/** The newest rules that this program knows. */
export const MACHINE_VERSION = 5
