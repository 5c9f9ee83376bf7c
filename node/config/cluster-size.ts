/** The cluster size limit. It has its own file so that the CLI's help can show it without loading config.ts. */

/** The maximum number of members. The leader sends a copy of every entry to each of them. */
export const MEMBERS_MAX = 9
