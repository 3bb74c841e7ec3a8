using Ublk.ControlPlane.Contracts;
using Ublk.Node.Admin;
using Ublk.Tests.Unit.Explain;

namespace Ublk.Tests.Unit.Admin;

/// <content>Standbys and their sources.</content>
internal sealed partial class FakeOperations
{
    private void MapStandbys(AdminRoutes routes)
    {
        StandbyView standby = StandbyScenarios.Following;
        Task<IReadOnlyList<T>> NoneAsync<T>(string name, AdminCall call) =>
            DoAsync<IReadOnlyList<T>>(name, [], call);
        Task BytesAsync(AdminCall call) => call.AnswerBytesAsync(1, _ => DoAsync("bytes", 1, call));

        routes.Map(StandbyApi.Standbys, call => NoneAsync<StandbyView>("standbys", call));
        routes.Map(StandbyApi.CreateStandby, (call, _) => DoAsync("create standby", standby, call));
        routes.Map(StandbyApi.SetStandby, (call, _) => DoAsync($"set standby {call.Volume}", standby, call));
        routes.Map(StandbyApi.PromoteStandby,
            (call, _) => DoAsync($"promote {call.Volume}", new PromotionView(standby.Volumes), call));
        routes.Map(StandbyApi.CancelSwitch, call => DoAsync(
            $"cancel switch {call.Volume}", new CancelledSwitch(["db", "log"], ["a", "b"], true), call));
        routes.Map(StandbyApi.DeleteStandby, call => DoAsync($"delete standby {call.Volume}", true, call));
        routes.Map(SourceApi.Sources, call => NoneAsync<SourceView>("sources", call));
        routes.Map(SourceApi.CutSources, (call, _) => NoneAsync<ReadingView>("cut sources", call));
        routes.Map(SourceApi.DemoteSources, (call, _) => NoneAsync<SourceView>("demote", call));
        routes.MapBytes(SourceApi.ReadDigests, (call, _) => BytesAsync(call));
        routes.MapBytes(SourceApi.ReadBlocks, (call, _) => BytesAsync(call));
    }
}
