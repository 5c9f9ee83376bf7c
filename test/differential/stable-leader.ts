/** Options for a cluster whose answers are compared. On a busy machine, an election would show as a difference. */
export const STABLE_LEADER = { electionTimeoutMs: 5_000, leaderlessCloseMs: 600_000 }
