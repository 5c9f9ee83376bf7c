/** The largest size of a cluster. The help of the command line names it, without loading the checks of all options (config.ts). */

/** The most members of one cluster. Each of them costs the leader a copy of every entry. */
export const MEMBERS_MAX = 9
