import { amqp } from './fills.ts'
import { testFills } from './test-fills.ts'

testFills('AMQP', amqp)
