// The page in a real browser. scripts/page-test.sh starts the cluster. The suites share it and run in this order.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { offenses } from './support/browser.js';

import './browsing.js';
import './orientation.js';
import './history.js';
import './sorting.js';
import './charts.js';
import './broker-health.js';
import './address-views.js';
import './texts.js';
import './outages.js';
import './large-fleet.js';
import './controller.js';
import './sign-in.js';
import './token.js';
import './failures.js';

test('the page had no error, only read, and asked no other host', () => assert.deepEqual(offenses, []));
