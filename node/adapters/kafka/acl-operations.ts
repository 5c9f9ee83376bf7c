/** The operations of Kafka's ACLs. Their numbers are also their bit positions in `authorizedOperations`. */
export const Operation = {
  any: 1,
  all: 2,
  read: 3,
  write: 4,
  create: 5,
  delete: 6,
  alter: 7,
  describe: 8,
  configs: 10,
  alterConfigs: 11,
  idempotentWrite: 12,
}

export function bitsOf(operations: readonly number[]): number {
  return operations.reduce((bits, operation) => bits | (1 << operation), 0)
}
