"""Records that the node makes itself are counted like all others."""

import pytest

from aggregator.records.record import BadRecord, ErrorRecord
from aggregator.signature import sign
from tests.integration.kit import ingesting


async def test_reported_record_is_counted_when_the_call_returns(tmp_path):
    record = ErrorRecord(message="the build broke " * 400, count=2)
    async with ingesting(tmp_path) as node:
        seen = await node.ingest.report(record)
        assert seen.signature == sign(record).name
        with pytest.raises(BadRecord, match="message is empty"):
            await node.ingest.report(ErrorRecord(message=""))
        assert node.counts() == {seen.title: 2}
